package peer

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// The kinds of probe.
const (
	Unicast   = "unicast"
	Broadcast = "broadcast"
)

// Probes says what becomes of a host's probes to an owner that answers its pings.
type Probes struct {
	Owner     string     `json:"owner"`
	Interface string     `json:"interface"` // of the host that has sent them
	VIP       netip.Addr `json:"vip"`
	Dropped   []string   `json:"dropped"` // the kinds that get no answer
}

// Kinds names the kinds that are dropped.
func (p Probes) Kinds() string { return strings.Join(p.Dropped, " and ") }

// Fault describes probes that are dropped.
func (p Probes) Fault() string {
	return fmt.Sprintf("%s answers pings for %s on %s, but no %s probe", p.Owner, p.VIP, p.Interface, strings.Join(p.Dropped, " or "))
}

// Cost says what can happen because probes are dropped, unless takeover is "strict".
func (p Probes) Cost() string {
	if slices.Contains(p.Dropped, Unicast) {
		return "a living owner looks silent, so two hosts can have the address"
	}
	return "a takeover does not find another machine that has the address"
}

// DroppedProbes returns what a member has published about probes that get no answer.
func DroppedProbes(s *leasestate.State, node string) []Probes {
	return descriptionOf(s, node).DroppedProbes
}
