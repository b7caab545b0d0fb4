package failover

import (
	"context"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// cutOffAfter is how long an owner's link must be silent before the group's addresses on other links ask for offers.
// [link.Link.Deaf] remembers an answer for only a second. So a standby that is not deaf after cutOffAfter has heard a witness
// while the owner heard none, which rules out a stall of the whole switch.
const cutOffAfter = 1500 * time.Millisecond

// inGroup reports whether this host is fit for the address and can serve its whole group. It also returns where the group is
// served. node names the group's host if p is groupElsewhere, and is empty otherwise.
func (e *Elector) inGroup(keys *kv.State, s LocalState) (fit bool, p groupPlace, node string) {
	group := e.cluster.groupOf(keys, e.name)
	fit = s.Fit && !slices.ContainsFunc(group, func(o *Elector) bool {
		return o != e && o.address.LocalState().broken() || o.link != e.link && o.cutOff()
	})
	if len(group) == 0 || group[0] == e {
		return fit, groupUndecided, ""
	}
	first := group[0].otherOwner.Load()
	lead := group[0].address.LocalState()
	switch {
	case lead.serves():
		return fit, groupHere, ""
	case first != nil && group[0].ServedElsewhere() && first.node != "" && first.node != lead.Dead && !first.said.unfit:
		return fit, groupElsewhere, first.node
	}
	return fit, groupUndecided, ""
}

// wantsToLeave reports whether another host should have the address, because this one is unfit for it or for its group, or the
// group is elsewhere. Signals carry the result as their unfit flag. An owner and a new holder of the lock must both decide by
// this function, or a host would take the address only to give it away again. Any goroutine may call it.
func (e *Elector) wantsToLeave(s LocalState) bool {
	keys, _ := e.cluster.locks.State()
	fit, group, _ := e.inGroup(keys, s)
	return !fit || group == groupElsewhere
}

// cutOff reports whether this host serves the address in doubt, on a link that stays silent. The group's addresses on other links
// then ask for offers. The whole switch may have stalled instead, which hearsOnOtherLinks and hearsAgain rule out.
func (e *Elector) cutOff() bool {
	since := e.link.SilentSince()
	return !since.IsZero() && time.Since(since) > cutOffAfter && e.address.LocalState().InDoubt
}

// hearsOnOtherLinks reports whether this host still hears a witness on each other link of the group. A standby checks this
// before it makes an offer, because the owner may be the first to notice that a switch has stalled.
func (e *Elector) hearsOnOtherLinks(ctx context.Context, keys *kv.State) bool {
	return !slices.ContainsFunc(e.otherLinks(keys), func(l *link.Link) bool { return l.Deaf(ctx, keys) })
}

// hearsAgain reports whether a witness answers on another link of the group that still counts as silent. An owner checks this
// before it accepts an offer, because the standby may be the first to notice that a stall has ended.
//
// If two hosts are each other's only witness on the silent link, neither can tell a stall from a dead port. hearsAgain returns
// true in that case too, so that nothing moves.
func (e *Elector) hearsAgain(ctx context.Context, keys *kv.State) bool {
	return slices.ContainsFunc(e.otherLinks(keys), func(l *link.Link) bool { return !l.SilentSince().IsZero() && !l.Deaf(ctx, keys) })
}

// otherLinks returns the links of the address's group, without the address's own.
func (e *Elector) otherLinks(keys *kv.State) (links []*link.Link) {
	for _, o := range e.cluster.groupOf(keys, e.name) {
		if o.link != e.link && !slices.Contains(links, o.link) {
			links = append(links, o.link)
		}
	}
	return links
}
