package config

import "fmt"

// OnOutage selects what becomes of an address while Consul does not answer for longer than a session lasts.
type OnOutage string

// The values of on_outage.
const (
	OutageRelease  OnOutage = "release"  // the owner releases it
	OutageKeep     OnOutage = "keep"     // the owner serves on
	OutageFailover OnOutage = "failover" // the same, and a standby takes it over from an owner that fails
)

// Keeps reports whether the owner serves on.
func (o OnOutage) Keeps() bool { return o == OutageKeep || o == OutageFailover }

// FailsOver reports whether a standby takes over.
func (o OnOutage) FailsOver() bool { return o == OutageFailover }

// outage reads on_outage. It rejects serving without Consul where the safety argument for that does not hold.
func (c *checker) outage(raw rawVIP, vip *VIP) {
	vip.OnOutage = c.once(raw.OnOutage, OutageRelease, choice(OutageRelease, OutageKeep, OutageFailover))
	var why string
	switch {
	case !vip.OnOutage.Keeps():
		return
	case vip.Unbound:
		why = fmt.Sprintf("With bind = false%s the next owner cannot probe whether this host still has the address.", byVariable(raw.Bind))
	case vip.Takeover == TakeoverStrict:
		why = fmt.Sprintf(`takeover = "strict"%s relies on every owner stopping at the end of its session.`, byVariable(raw.Takeover))
	default:
		return
	}
	c.report("Invalid on_outage", raw.OnOutage.Expr.Range(), fmt.Sprintf("%s cannot have on_outage = %q. %s", raw.Address, vip.OnOutage, why))
}
