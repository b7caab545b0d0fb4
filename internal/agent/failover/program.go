package failover

import (
	"net"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// reportsProgram reports whether a member's key says that another program, such as keepalived, has bound the address on its host.
// That alone does not make its claims a stranger's: the program may have stopped, and the member may stand in without Consul.
// So the member first gets the time to answer a signal with a signal.
func (e *Elector) reportsProgram(node string) bool {
	keys, _ := e.cluster.locks.State()
	failing, _ := e.cluster.locks.Outage()
	return !failing && peer.HasOtherProgram(keys, e.name, node)
}

// rivalIsProgram reports whether the rival's claims are another program's: its key says so, and only its kernel has answered our
// last signal. A stand-in whose process has just died looks the same, so a recent stand-in does not count.
func (e *Elector) rivalIsProgram(s LocalState) bool {
	b, last := e.owner.splitBrain, e.ownerSignal
	onlyKernel := b.rival.said == (signal{}) && !e.owner.signalledAt.IsZero() && b.lastClaim.After(b.firstClaim)
	stoodIn := last.said.kind == kindServing && last.node == b.rival.node && time.Since(last.at) < s.Lifetime+2*interval
	return onlyKernel && !stoodIn && !s.Keeping && e.reportsProgram(b.rival.node)
}

// rivalMayBeProgram reports whether nothing explains why the rival's agent should serve: it has sent no signal, it has its session,
// and it is no previous owner. Its key may be about to report another program.
func (e *Elector) rivalMayBeProgram() bool {
	keys, _ := e.cluster.locks.State()
	rival := e.owner.splitBrain.rival
	_, member := keys.Members[rival.node]
	previous := keys.Locks[e.name].Record.PreviousOwners().All()
	return rival.said == (signal{}) && member && !slices.ContainsFunc(previous, func(b kv.Before) bool { return b.Node == rival.node })
}

// isProgram reports whether the owner has found the claims from a MAC to be another program's, and the keys still agree.
func (e *Elector) isProgram(mac net.HardwareAddr) bool {
	p := e.program.Load()
	return p != nil && p.node == e.identify(mac).node && e.reportsProgram(p.node)
}

// forgetProgram handles a signal of a member whose claims were taken for another program's. Its agent may be about to stand in,
// so its claims count as the agent's again.
func (e *Elector) forgetProgram(from station) {
	if p := e.program.Load(); p != nil && p.node == from.node {
		e.program.Store(nil)
	}
}
