package config

import "fmt"

// keepable rejects on_outage = "keep" where its safety argument does not hold.
func (c *checker) keepable(raw rawVIP, vip *VIP) {
	var why string
	switch {
	case !vip.KeepOnOutage:
		return
	case vip.Unbound:
		why = fmt.Sprintf("With bind = false%s the next owner cannot probe whether this host still has the address.", byVariable(raw.Bind))
	case vip.Takeover == TakeoverStrict:
		why = fmt.Sprintf(`takeover = "strict"%s relies on every owner stopping at the end of its session.`, byVariable(raw.Takeover))
	default:
		return
	}
	c.report("Invalid on_outage", raw.OnOutage.Expr.Range(), fmt.Sprintf(`%s cannot have on_outage = "keep". %s`, raw.Address, why))
}
