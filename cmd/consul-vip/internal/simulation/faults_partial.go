package simulation

import (
	"slices"
	"time"
)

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

// restartConsulAgents restarts the Consul agents of some hosts at once, and returns when they are back.
func restartConsulAgents(down time.Duration, hosts ...*host) {
	for _, h := range hosts {
		h.consul.Kill()
	}
	time.Sleep(down)
	for _, h := range hosts {
		h.consul.Start()
	}
	eventually(rejoinsWithin, func() bool {
		return !slices.ContainsFunc(hosts, func(h *host) bool { return !h.consul.Connected() })
	})
}

const (
	// rejoinsWithin is how long a Consul agent takes to start and to find the servers.
	rejoinsWithin = 2 * time.Second
	// stabilizes is how long an operator waits for a server to be a healthy voter again (server_stabilization_time).
	stabilizes = 10 * time.Second
	// election is how long the servers take to replace a leader.
	election = 2 * time.Second
)

// upgradeServers restarts Consul on one host after the other, where the hosts are its servers. The leader is the last.
func (c *cluster) upgradeServers(down time.Duration, order ...*host) {
	for i, h := range order {
		if i == len(order)-1 {
			c.consul.KillLeader(election)
		}
		restartConsulAgents(down, h)
		time.Sleep(stabilizes)
	}
}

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
		endExcuse = c.excuseHost("layer 2 split", "")
		for _, h := range r.far {
			c.net.segment.sides[h.kernel.mac] = true
		}
		if r.farGateway && c.net.gateway != nil {
			c.net.segment.sides[c.net.gateway.mac] = true
		}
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
