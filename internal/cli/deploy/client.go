package deploy

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/hashicorp/nomad/api"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// host is a Nomad client.
type host struct {
	id, name   string
	address    netip.Addr // of its Nomad agent
	consulNode string     // the name of its Consul agent; empty if Nomad cannot reach that
}

func hostOf(n *api.NodeListStub) host {
	address, _ := netip.ParseAddr(n.Address)
	return host{id: n.ID, name: n.Name, address: address}
}

func (h host) String() string { return h.name }

// client is a host that has, or had, an allocation of the job.
type client struct {
	host
	connected bool
	eligible  bool
	alloc     *api.AllocationListStub // the latest one
	agentRan  bool                    // in that allocation or an earlier one
}

// clientsOf returns the clients of a job's allocations, ordered by name.
func clientsOf(nodes []*api.NodeListStub, allocs []*api.AllocationListStub) (clients []client) {
	byNode := map[string][]*api.AllocationListStub{}
	for _, a := range allocs {
		if a.TaskGroup == jobName {
			byNode[a.NodeID] = append(byNode[a.NodeID], a)
		}
	}
	for _, n := range nodes {
		own := byNode[n.ID]
		if own == nil {
			continue
		}
		clients = append(clients, client{
			host:      hostOf(n),
			connected: n.Status == api.NodeStatusReady,
			eligible:  n.SchedulingEligibility == api.NodeSchedulingEligible,
			alloc:     slices.MaxFunc(own, func(a, b *api.AllocationListStub) int { return cmp.Compare(a.CreateIndex, b.CreateIndex) }),
			agentRan:  slices.ContainsFunc(own, func(a *api.AllocationListStub) bool { return !taskOf(a).StartedAt.IsZero() }),
		})
	}
	slices.SortFunc(clients, func(a, b client) int { return cmp.Compare(a.name, b.name) })
	return clients
}

// wanted reports whether Nomad wants the allocation to run. It may have failed all the same.
func (c client) wanted() bool { return c.alloc.DesiredStatus == api.AllocDesiredStatusRun }

// ended reports whether the allocation will run no task any more.
func (c client) ended() bool {
	return !c.wanted() || c.alloc.ClientStatus == api.AllocClientStatusFailed || c.alloc.ClientStatus == api.AllocClientStatusComplete
}

// hasAgent reports whether the client is one of those on which an update must work. That excludes a client that lacks the program.
func (c client) hasAgent() bool { return c.wanted() && c.agentRan }

// off reports whether the client should have an agent, but has lost its connection to Nomad.
func (c client) off() bool {
	return !c.connected && (c.wanted() || c.alloc.ClientStatus == api.AllocClientStatusLost)
}

// runs reports whether the allocation's task may still be running, also if Nomad no longer wants it.
func (c client) runs() bool {
	return c.connected && (c.alloc.ClientStatus == api.AllocClientStatusRunning || c.alloc.ClientStatus == api.AllocClientStatusPending)
}

// membersOf returns the members that the job runs on some clients, sorted.
func membersOf(clients []client, keys *kv.State) (members []string) {
	for _, c := range clients {
		if name := c.member(keys); name != "" && c.wanted() {
			members = append(members, name)
		}
	}
	slices.Sort(members)
	return members
}

// member returns the name of the host's agent among the members, or "". A member can have any name, and Nomad and Consul may
// each have their own name for the host. So the names that Nomad and the member have for the Consul agent go first.
func (h host) member(keys *kv.State) string {
	names := slices.Sorted(maps.Keys(keys.Members))
	for _, isOwn := range []func(kv.Member) bool{
		func(m kv.Member) bool { return h.consulNode != "" && m.Agent.Node == h.consulNode },
		func(m kv.Member) bool { return hasAddress(m, h.address) },
		func(m kv.Member) bool { return cmp.Or(m.Agent.Node, m.Node) == h.name },
	} {
		if i := slices.IndexFunc(names, func(name string) bool { return isOwn(keys.Members[name]) }); i >= 0 {
			return names[i]
		}
	}
	return ""
}

func hasAddress(m kv.Member, addr netip.Addr) bool {
	return slices.ContainsFunc(m.Links, func(l kv.DescribedLink) bool {
		return slices.ContainsFunc(l.Addrs, func(own netip.Prefix) bool { return own.Addr() == addr })
	})
}

// taskOf returns the state of the agent's task, which is empty until the client has reported one.
func taskOf(a *api.AllocationListStub) *api.TaskState {
	return cmp.Or(a.TaskStates[jobName], new(api.TaskState))
}
