package simulation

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
