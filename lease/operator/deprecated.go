package operator

import (
	"context"

	"github.com/consul-vip/consul-vip/lease/consul"
)

// LocalNode is the node name of the local Consul agent. An agent beside it has
// the same name unless its configuration sets another. It needs read access to the
// Consul agent.
//
// Deprecated: Use [Operator.LocalInstance], which also finds an agent with a configured name.
func (o *Operator) LocalNode(ctx context.Context) (string, error) {
	agent, err := o.consul.Agent(ctx)
	return agent.NodeName, o.explain(ctx, err, consul.Permission{Resource: "agent", Access: "read", Segment: agent.NodeName})
}

// List reads the state of every lock that exists or has a contender, ordered by
// address.
//
// Deprecated: Use [Operator.State], [Statuses] and [Operator.NameHolders].
func (o *Operator) List(ctx context.Context) ([]Status, error) {
	s, err := o.read(ctx)
	if err != nil {
		return nil, err
	}
	return o.statuses(ctx, s), nil
}
