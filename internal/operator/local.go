package operator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// errRenaming means that an agent is about to follow its Consul agent to a new name.
var errRenaming = errors.New("has not followed its Consul agent to the new node name yet")

// LocalInstance returns the name of the agent that uses the local Consul agent, which its configuration may have
// set. If the keys show none, it is the Consul agent's node name. If the Consul agent has just got a new name, LocalInstance waits
// until the agent's session under the old one has ended. It needs read access to the Consul agent.
func (o *Operator) LocalInstance(ctx context.Context) (node string, err error) {
	agent, err := o.consul.Agent(ctx)
	if err != nil {
		return "", o.explain(ctx, err, consul.Permission{Resource: "agent", Access: "read"})
	}
	s, err := o.State(ctx)
	if err != nil {
		return "", err
	}
	node, err = instanceBeside(s, agent)
	if !errors.Is(err, errRenaming) {
		return node, err
	}
	for s, failed := range o.states(ctx) {
		if failed != nil {
			continue
		}
		node, err = instanceBeside(s, agent)
		if !errors.Is(err, errRenaming) {
			break
		}
	}
	return node, err
}

// instanceBeside returns the name of the agent that uses a Consul agent, or else of the one that last did.
func instanceBeside(s *kv.State, agent consul.Agent) (string, error) {
	here := agent.Identity()
	beside := func(m kv.Member) bool { return here.Address != "" && m.Agent.Address == here.Address }
	var running, stopped []string
	for node, m := range s.Members {
		switch {
		case !beside(m):
		case node == m.Agent.Node && node != here.Node:
			return "", fmt.Errorf("%s %w", node, errRenaming)
		default:
			running = append(running, node)
		}
	}
	for node, f := range s.Former {
		if beside(f.Member) && f.Member.Agent.Node == here.Node {
			stopped = append(stopped, node)
		}
	}
	slices.Sort(running)
	switch namesake := s.Members[agent.NodeName].Agent; {
	case slices.Contains(running, agent.NodeName):
	case len(running) == 1:
		return running[0], nil
	case len(running) > 1:
		return "", fmt.Errorf("several members use the local Consul agent: %s", strings.Join(running, ", "))
	case namesake.Differs(here):
		return "", fmt.Errorf("%s is a member on another machine, whose Consul agent is at %s", agent.NodeName, namesake.Address)
	case len(stopped) == 1 && s.Members[agent.NodeName].Session == "":
		return stopped[0], nil
	}
	return agent.NodeName, nil
}
