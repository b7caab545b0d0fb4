package consul

import (
	"errors"
	"fmt"
	"strings"

	"github.com/hashicorp/consul/api"
)

// ErrDatacenter means that the client is set up for another datacenter than the local agent's. A session belongs to the node on
// which it is created, and its checks belong to the node's agent. So no lock can be held in another datacenter.
var ErrDatacenter = errors.New("locks can be held only in the local Consul agent's datacenter")

// tenancy is the namespace and partition in Consul Enterprise, and otherwise empty. api.Client
// adds both to each URL. But the operations of a transaction, the checks of a session and the
// permissions in an authorization request must each name their own, or they get the default.
type tenancy struct {
	Namespace string `json:",omitempty"`
	Partition string `json:",omitempty"`
}

// operation returns op in the tenancy.
func (t tenancy) operation(op Op) *api.TxnOp {
	in := *op
	in.Namespace = t.Namespace
	in.Partition = t.Partition
	return &api.TxnOp{KV: &in}
}

// CheckDatacenter returns an ErrDatacenter if the client's requests do not go to the
// datacenter of the local agent, which [Client.Agent] has returned.
func (c *Client) CheckDatacenter(local Agent) error {
	if c.datacenter == "" || strings.EqualFold(c.datacenter, local.Datacenter) {
		return nil
	}
	return fmt.Errorf("-datacenter=%s: %w, %s", c.datacenter, ErrDatacenter, local.Datacenter)
}
