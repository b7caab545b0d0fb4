package failover

import (
	"net"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// reportsProgram reports whether a member's key says that another program, such as keepalived, has bound the address on the
// member's host. The key alone does not make the host's claims a stranger's: the program may have stopped, and the member may
// stand in without Consul. So callers first give the member's agent the time to answer a signal with a signal of its own.
func (e *Elector) reportsProgram(node string) bool {
	keys, _ := e.cluster.locks.State()
	failing, _ := e.cluster.locks.Outage()
	return !failing && peer.HasOtherProgram(keys, e.name, node)
}

// rivalIsProgram reports whether the rival's claims come from another program on its host: the rival's member key says so, and
// only its kernel has answered this host's last signal. A stand-in whose process has just died looks the same, so the result is
// false for a rival that has recently stood in.
func (e *Elector) rivalIsProgram(s LocalState) bool {
	b := e.owner.splitBrain
	last := e.ownerSignal
	onlyKernel := b.rival.said == (signal{}) && !e.owner.signalledAt.IsZero() && b.lastClaim.After(b.firstClaim)
	stoodIn := last.said.kind == kindServing && last.node == b.rival.node && time.Since(last.at) < s.Lifetime+2*interval
	return onlyKernel && !stoodIn && !s.Keeping && e.reportsProgram(b.rival.node)
}

// rivalMayBeProgram reports whether the rival's claims may come from another program, although its member key does not say so
// yet. That is the case if the rival's agent has no reason to serve: it has sent no signal, it has its session, and it is no
// previous owner.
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

// forgetProgram handles a signal of a member whose claims were taken for another program's. The signal shows that the member's
// agent may be about to stand in, so the host's claims count as the agent's again.
func (e *Elector) forgetProgram(from station) {
	if p := e.program.Load(); p != nil && p.node == from.node {
		e.program.Store(nil)
	}
}
