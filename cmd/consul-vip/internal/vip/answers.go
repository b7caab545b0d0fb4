package vip

import (
	"context"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/peer"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// ownerServes reports whether the owner in a record answers for the address.
func (v *VIP) ownerServes(ctx context.Context, r leasestate.Record) bool {
	return v.answers(ctx, announcer.Host{Addr: v.Config().Addr(), MACs: peer.DecodeOwner(r.Owner).Station().MACs})
}

// memberAnswers reports whether a member's host answers for its own address.
func (v *VIP) memberAnswers(ctx context.Context, node string) bool {
	return v.answers(ctx, v.memberHost(node))
}

// answers is true for a host that cannot be asked.
func (v *VIP) answers(ctx context.Context, h announcer.Host) bool {
	here, _ := v.link.State()
	source := here.Identity.Source(v.Config().Addr())
	return v.Config().Unbound || !source.IsValid() || v.link.Wire.Answers(ctx, source, h)
}
