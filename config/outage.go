package config

import "fmt"

// outage reads on_outage. It rejects serving without Consul where the safety argument for that does not hold.
func (c *checker) outage(raw rawVIP, vip *VIP) {
	mode := once(c, raw.OnOutage, "release", choice("release", "keep", "failover"))
	vip.KeepOnOutage, vip.FailoverOnOutage = mode != "release", mode == "failover"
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
	c.report("Invalid on_outage", raw.OnOutage.Expr.Range(), fmt.Sprintf("%s cannot have on_outage = %q. %s", raw.Address, mode, why))
}
