package kv

import (
	"encoding/json"
	"strings"
)

// Owner describes the holder of a lock. Its fields are fields of the record.
type Owner struct {
	// Interface is the owner's interface that has the address. The successor sends the ready frame to MAC, and expects the
	// released frame from MAC.
	Interface string `json:"interface,omitempty"`
	MAC       string `json:"mac,omitempty"`
	// MACs are the host's other MACs from which the kernel may answer.
	MACs MACList `json:"macs,omitempty"`
	// Host is the host's own address on the interface, in the subnet of the VIP if there is one. A kernel
	// answers requests in order, so an answer for Host and none for the VIP proves the release.
	Host string `json:"host,omitempty"`
	// AllocID and Job name the Nomad allocation and job in which the owner runs, if any.
	AllocID string `json:"alloc_id,omitempty"`
	Job     string `json:"job,omitempty"`
}

// MACList is a list in JSON, and a string here, so that owners compare with ==.
type MACList string

// NewMACList returns a list of MACs.
func NewMACList(macs []string) MACList { return MACList(strings.Join(macs, " ")) }

// All returns the MACs.
func (l MACList) All() []string { return strings.Fields(string(l)) }

// MarshalJSON implements [encoding/json.Marshaler].
func (l MACList) MarshalJSON() ([]byte, error) { return json.Marshal(l.All()) }

// UnmarshalJSON implements [encoding/json.Unmarshaler].
func (l *MACList) UnmarshalJSON(list []byte) error {
	var macs []string
	err := json.Unmarshal(list, &macs)
	*l = NewMACList(macs)
	return err
}
