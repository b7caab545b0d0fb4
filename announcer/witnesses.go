package announcer

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/announcer/internal/pace"
)

// witnesses asks the witnesses of one watched host. One goroutine owns it. Its methods return only ErrClosed or the
// cause of ctx, because a request that could not be sent shows as a silent witness.
type witnesses struct {
	neighbors *neighbors
	watched   Host
	exclude   func(net.HardwareAddr) bool // is true of a MAC that is no witness at the moment
	gateway   *neighbor                   // nil: none
	others    []*neighbor
	cursor    witnessCursor
}

// A witnessCursor remembers which of the other members is asked.
type witnessCursor struct {
	index int
	asked time.Time
}

// newWitnesses returns those of all that can be asked from source, without the watched host.
func newWitnesses(ns *neighbors, all Witnesses, source netip.Addr, watched Host, exclude func(net.HardwareAddr) bool) *witnesses {
	ws := &witnesses{neighbors: ns, watched: watched, exclude: exclude}
	usable := func(h Host) bool {
		return ns.family.has(source) && ns.family.has(h.Addr) && h.Addr.Unmap() != watched.Addr.Unmap()
	}
	if usable(all.Gateway) {
		ws.gateway = ns.of(all.Gateway, source)
	}
	for _, h := range all.Others {
		if usable(h) {
			ws.others = append(ws.others, ns.of(h, source))
		}
	}
	// Each host begins with the one after its own address. A kernel that all of them pinged would verify all their MACs
	// by ARP, and at the same time if they had started together.
	if next := slices.IndexFunc(ws.others, func(n *neighbor) bool { return n.source.Less(n.host.Addr) }); next > 0 && ns.sender.canPing() {
		ws.others = slices.Concat(ws.others[next:], ws.others[:next])
	}
	return ws
}

// gatewayMet reports whether the gateway has ever answered, and not with an excluded MAC.
func (ws *witnesses) gatewayMet() bool {
	if ws.gateway == nil {
		return false
	}
	mac := ws.neighbors.lastMAC(ws.gateway.host.Addr)
	return mac != nil && !ws.exclude(mac)
}

// gatewayCounts reports whether the gateway is the only witness.
func (ws *witnesses) gatewayCounts() bool { return ws.gatewayMet() && !ws.wasAway(ws.gateway) }

// members returns the others that are not excluded. A witness may come to claim the address itself.
func (ws *witnesses) members() []*neighbor {
	return slices.DeleteFunc(slices.Clone(ws.others), func(n *neighbor) bool {
		return slices.ContainsFunc(n.host.MACs, ws.exclude) || ws.exclude(ws.neighbors.lastMAC(n.host.Addr))
	})
}

// presentMembers returns the members that were not away.
func (ws *witnesses) presentMembers() []*neighbor { return slices.DeleteFunc(ws.members(), ws.wasAway) }

// exist reports whether there is a witness that has to answer.
func (ws *witnesses) exist() bool { return ws.gatewayCounts() || len(ws.presentMembers()) > 0 }

// wasAway reports whether a witness had long been silent when the watched host was last heard. It is dead, or in
// another VLAN, so its silence does not suggest that this host is cut off from the watched one.
func (ws *witnesses) wasAway(n *neighbor) bool {
	heard := &ws.neighbors.receiver.heard
	if len(ws.watched.MACs) > 0 {
		return n.awayAt(heard.from(ws.watched.MACs...))
	}
	// An unknown host may be any member. So n must have been away for each member that was heard as long as n was.
	away, since := false, n.lastSeen().Add(-awayBefore)
	for _, o := range ws.others {
		if at := heard.from(o.host.MACs...); o != n && !at.IsZero() && at.After(since) {
			if away = n.awayAt(at); !away {
				break
			}
		}
	}
	return away
}

// counting returns the witnesses whose answers are awaited.
func (ws *witnesses) counting() []*neighbor {
	if ws.gatewayCounts() {
		return []*neighbor{ws.gateway}
	}
	if present := ws.presentMembers(); len(present) > 0 {
		return present
	}
	return ws.members() // one may have returned
}

// ping pings some of the witnesses, and reports whether an answer may be expected.
func (ws *witnesses) ping() (expected bool) {
	counting := ws.counting()
	for _, n := range counting[:min(len(counting), maxAsked)] {
		expected = ws.neighbors.ping(n) || expected
	}
	return expected
}

// seen reports whether a witness has answered a request or a ping since t. That shows that this host is heard, but not
// that its ARP is.
func (ws *witnesses) seen(t time.Time) bool {
	return ws.answered(t) || slices.ContainsFunc(ws.counting(), func(n *neighbor) bool { return !n.lastSeen().Before(t) })
}

// answered reports whether a witness has answered a request since t.
func (ws *witnesses) answered(t time.Time) bool {
	answered := func(n *neighbor) bool {
		at, mac := n.lastAnswer()
		return !at.Before(t) && !ws.exclude(mac)
	}
	return ws.gateway != nil && answered(ws.gateway) || !ws.gatewayCounts() && slices.ContainsFunc(ws.others, answered)
}

// ask sends requests to the gateway and, unless it counts, to one member. It sends none if a witness has answered since
// t, nor to a witness for whose answer another caller waits.
func (ws *witnesses) ask(ctx context.Context, res pace.Reservation, t time.Time) error {
	if ws.answered(t) {
		return nil
	}
	var hosts []*neighbor
	if ws.gateway != nil {
		hosts = append(hosts, ws.gateway)
	}
	if members := ws.counting(); len(members) > 0 && !ws.gatewayCounts() {
		hosts = append(hosts, ws.cursor.next(members))
	}
	return ws.neighbors.requestAll(ctx, res, urgentRank, hosts...)
}

// frames returns how many requests ask sends at most.
func (ws *witnesses) frames() (n int) {
	if ws.gateway != nil {
		n++
	}
	if len(ws.others) > 0 && !ws.gatewayCounts() {
		n++
	}
	return n
}

// refresh pings those of some hosts that have not answered since t, and adds a request where a ping is not enough. It
// reports whether it has turned to ARP.
func (ws *witnesses) refresh(ctx context.Context, res pace.Reservation, t time.Time, hosts ...*neighbor) (byARP bool, err error) {
	for _, n := range hosts {
		if err == nil && !n.lastSeen().After(t) && !ws.neighbors.pingAgain(n) {
			byARP, err = true, ws.neighbors.requestAll(ctx, res, normalRank, n)
		}
	}
	return byARP, err
}

// someMembers returns up to maxAsked members. Each further batch has the next ones.
func (ws *witnesses) someMembers(batch int) (some []*neighbor) {
	members := ws.members()
	for i := range min(len(members), maxAsked) {
		some = append(some, members[(batch*maxAsked+i)%len(members)])
	}
	return some
}

// next returns the member to ask: the same as before, as long as it answers.
func (c *witnessCursor) next(members []*neighbor) *neighbor {
	if at, _ := members[c.index%len(members)].lastAnswer(); at.Before(c.asked) {
		c.index++
	}
	c.asked = time.Now()
	return members[c.index%len(members)]
}

// anySeenAfter reports whether one of the hosts has answered a request or a ping after t.
func anySeenAfter(hosts []*neighbor, t time.Time) bool {
	return slices.ContainsFunc(hosts, func(n *neighbor) bool { return n.lastSeen().After(t) })
}
