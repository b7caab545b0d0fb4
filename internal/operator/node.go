package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/consul-vip/consul-vip/internal/lib/printable"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// ErrUnknownNode means that no member has a name, and that none is likely to get it.
var ErrUnknownNode = errors.New("unknown node")

// CheckNode returns ErrUnknownNode for a name that neither the keys nor the catalog know. A drain of such a name would succeed
// at once, and the operator would reboot a host that still serves. The catalog counts because a stopped agent leaves no key.
func (o *Operator) CheckNode(ctx context.Context, node string) error {
	s, err := o.State(ctx)
	if err != nil {
		return err
	}
	members := slices.Sorted(maps.Keys(s.Members))
	names := slices.Concat(members, slices.Sorted(maps.Keys(s.Former)), slices.Sorted(maps.Keys(s.Drains)))
	if slices.Contains(names, node) {
		return nil
	}
	if name := otherName(s, names, node); name != "" {
		return fmt.Errorf("%w %q: that host's member is named %s", ErrUnknownNode, node, name)
	}
	hint := "members: " + cmp.Or(printable.List(members, printable.Few), "none")
	if agent, _ := o.consul.KnownAgent(); agent != nil && agent.Remote != "" && !s.Filtered { // LocalInstance has asked it for the name
		return fmt.Errorf("%w %q: the Consul agent at %s is on another host, which has no member; %s", ErrUnknownNode, node, agent.Remote, hint)
	}
	if known, err := o.consul.HasNode(ctx, node); known || err != nil {
		return err
	}
	return fmt.Errorf("%w %q; %s%s", ErrUnknownNode, node, hint, DidYouMean(node, names))
}

// otherName returns the name that the keys have for a node of the catalog, which ignores letter case and knows no node_name.
func otherName(s *kv.State, names []string, node string) string {
	for _, name := range names {
		agent := cmp.Or(s.Members[name].Agent, s.Former[name].Member.Agent)
		if strings.EqualFold(name, node) || strings.EqualFold(agent.Node, node) {
			return name
		}
	}
	return ""
}
