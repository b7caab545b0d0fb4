package state

// ConsulAgent identifies the Consul agent of a member, and so its machine. A node name does not: a copy of a machine
// has the same one, and an operator may change it. Version 0.2.0 publishes the zero ConsulAgent.
type ConsulAgent struct {
	Node    string `json:"node"`
	ID      string `json:"id"`      // Consul's node ID
	Address string `json:"address"` // host and port, as the other agents reach it
}

// Differs reports whether two agents are known to be different ones, or different installations.
func (a ConsulAgent) Differs(o ConsulAgent) bool {
	return a.Address != "" && o.Address != "" && (a.Address != o.Address || a.ID != o.ID)
}
