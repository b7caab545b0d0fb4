package simulation

import (
	"math/rand/v2"
	"time"

	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// partialKinds are the outages in which some hosts have Consul and others do not.
var partialKinds = []kind{
	{name: "long outage for an owner that fails", weight: 2, begin: ownerFailsWithoutServers, cause: availability.NoConsul},
	{name: "long outage of one server after the other", weight: 1, lengths: []time.Duration{2 * sec, 8 * sec}, begin: consulUpgraded, cause: availability.NoConsul, cutsOnly: true},
	{name: "long outage of the line between two rooms", weight: 1, lengths: []time.Duration{15 * sec}, begin: lineOut, cause: availability.NoConsul, blocks: true},
}

// ownerFailsWithoutServers lets an owner fail that alone has no Consul. Its session outlasts it.
func ownerFailsWithoutServers(c *cluster, f fault) func() {
	draw, owner := f.rand(), c.ownerOf(c.addrs[f.addr])
	if owner == nil {
		return nil
	}
	defer owner.blockServerPort()()
	time.Sleep(pick(draw, 100*ms, 5*sec, c.keepsAfter()))
	end := c.failOwner(f, owner, pick(draw, failures...))
	time.Sleep(pick(draw, 300*ms, 5*sec))
	if end != nil {
		c.judge.then(f, availability.Return, nil)
		end()
	}
	return nil
}

// consulUpgraded restarts Consul on one host after the other, where the hosts are its servers. The leader is the last.
func consulUpgraded(c *cluster, f fault) func() {
	const servers = 3
	order := f.rand().Perm(min(len(c.hosts), servers))
	for n, i := range order {
		h := c.hosts[i]
		c.judge.again(f, h)
		if n == len(order)-1 {
			c.consul.KillLeader(election)
		}
		h.consul.Kill()
		time.Sleep(f.lasts)
		h.startConsulAgent()
		time.Sleep(stabilizes)
	}
	return nil
}

// lineOut cuts a standby off from the owner and from Consul. With failover, it may stand in meanwhile, but the side that
// has kept Consul keeps the address.
func lineOut(c *cluster, f fault) func() {
	t, ok := c.keptOwnership(f)
	if !ok || len(c.hosts) < 3 {
		return nil
	}
	far, draw := c.at(f), f.rand()
	if far == t.host {
		far = c.hosts[f.peer]
	}
	heal := c.cutLine(rooms{far: []*host{far}, farGateway: draw.IntN(4) > 0, farServer: draw.IntN(2) == 0})
	time.Sleep(f.lasts)
	heal()
	if c.theme == outageFaults {
		time.Sleep(resumesWithin)
	}
	c.expect(t.lasts() || c.mayMove(t.vip), "%s has left %s, which had Consul all along", t.vip.Addr(), t.host.name)
	return nil
}

// blockServerPort keeps a host's Consul agent from the servers' port 8300. Gossip goes on, so the host's session lasts
// for twice its TTL.
func (h *host) blockServerPort() (unblock func()) {
	h.consul.Cut(false)
	return h.consul.Heal
}

// killConsulAgent kills a host's Consul agent. Serf fails the node unless it is started within some seconds.
func (h *host) killConsulAgent() (start func()) {
	h.consul.Kill()
	return h.consul.Start
}

// killConsulAgents kills all Consul agents. They start again one after the other.
func (c *cluster) killConsulAgents(draw *rand.Rand) (start func()) {
	for _, h := range c.hosts {
		h.consul.Kill()
	}
	return func() {
		for _, i := range draw.Perm(len(c.hosts)) {
			c.hosts[i].startConsulAgent()
			time.Sleep(pick(draw, 0, 700*ms, 3*sec))
		}
	}
}

// startConsulAgent starts a host's Consul agent, unless the host has lost its power meanwhile.
func (h *host) startConsulAgent() {
	h.cluster.mu.Lock()
	powerless := h.powerless
	h.cluster.mu.Unlock()
	if !powerless {
		h.consul.Start()
	}
}

const (
	// stabilizes is how long an operator waits for a server to be a healthy voter again (server_stabilization_time).
	stabilizes = 10 * time.Second
	// election is how long the servers take to replace a leader.
	election = 2 * time.Second
)

// rooms is a cluster in two rooms with one line between them. The near room has Consul's quorum.
type rooms struct {
	far        []*host
	farGateway bool // the gateway is in the far room, and is a witness there
	// farServer: one of Consul's servers is in the far room. It returns with a higher term, which causes an election.
	farServer bool
}

// cutLine separates the rooms, for frames and for Consul.
func (c *cluster) cutLine(r rooms) (heal func()) {
	var endExcuse func()
	c.locked(func() {
		for _, h := range r.far {
			c.net.segment.sides[h.kernel.mac] = true
		}
		if r.farGateway && c.net.gateway != nil {
			c.net.segment.sides[c.net.gateway.mac] = true
		}
		endExcuse = c.excuseSplit()
		c.net.look()
	})
	reconnect := cutOff(r.far...)
	return func() {
		if r.farServer {
			c.consul.KillLeader(election)
		}
		reconnect()
		c.locked(func() {
			clear(c.net.segment.sides)
			c.net.look()
			endExcuse()
		})
	}
}
