// Package peer encodes and decodes what hosts publish about themselves in Consul: the [Owner] in a lock's
// record and the [Description] in a member key. It does no I/O and starts no goroutine.
package peer

import (
	"os"

	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// Owner describes the holder of a lock: the fields of the record that package lease does not know.
type Owner struct {
	// Interface has the address. The successor sends ready to MAC, and expects released from it.
	Interface string `json:"interface,omitempty"`
	MAC       string `json:"mac,omitempty"`
	// MACs are the host's other MACs from which the kernel may answer.
	MACs []string `json:"macs,omitempty"`
	// Host is the host's own address on the interface, in the subnet of the VIP if there is one. A kernel
	// answers requests in order, so an answer for Host and none for the VIP proves the release.
	Host string `json:"host,omitempty"`
	// Under Nomad: the allocation and the job that the instance runs as.
	AllocID string `json:"alloc_id,omitempty"`
	Job     string `json:"job,omitempty"`
}

// DecodeOwner returns the owner of a record. Fields that are missing, or not text,
// are empty: another version or another program may have written them.
func DecodeOwner(encoded leasestate.Owner) Owner {
	var o Owner
	_ = encoded.Decode(&o)
	return o
}

// ProcessOwner returns the part of the owner that all locks of this process share.
func ProcessOwner() Owner {
	return Owner{AllocID: os.Getenv("NOMAD_ALLOC_ID"), Job: os.Getenv("NOMAD_JOB_NAME")}
}

// Encode returns the owner as a record holds it.
func (o Owner) Encode() leasestate.Owner {
	encoded, _ := leasestate.NewOwner(o) // cannot fail: all fields are text
	return encoded
}
