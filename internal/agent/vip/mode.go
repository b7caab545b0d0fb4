package vip

import (
	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/internal/agent/failover"
)

// outageMode is what on_outage means for an address at one moment. It depends on this host's configuration and on the
// keys of all members, and both can change. So a step reads it once, with [election.mode], and passes it on.
type outageMode struct {
	keep bool // on_outage is "keep" or "failover" on this host
	// elector is nil unless "failover" is in effect, which needs all members.
	elector *failover.Elector
	// needsClearance says that some member may serve without the lock, so the holder must probe for one before it binds.
	// That applies even if this host lacks the mode: a member that is cut off from Consul would not know.
	needsClearance bool
}

func (m outageMode) failsOver() bool { return m.elector != nil }

// nonce returns the nonce by which later owners know that this hold may be kept, or an empty string.
func (m outageMode) nonce(h heldLock) string {
	if !m.keep {
		return ""
	}
	return h.Keeps()
}

// outlasts reports whether the address may stay beyond a hold, because every later owner probes this host before it binds.
func (m outageMode) outlasts(h heldLock) bool { return m.failsOver() || m.nonce(h) != "" }

// resolves reports whether a claim is no conflict, because the electors decide which of two members stays.
func (m outageMode) resolves(claim announcer.Claim) bool {
	return m.failsOver() && m.elector.Resolves(claim.MAC)
}

// signalStopped tells the other members that nobody has the address, so that they bid at once.
func (m outageMode) signalStopped() {
	if m.failsOver() {
		m.elector.Stopped()
	}
}

// lookForRival asks each member whether it has the address too, because a switch may drop the announcements.
func (m outageMode) lookForRival() {
	if m.failsOver() {
		m.elector.LookForRival()
	}
}
