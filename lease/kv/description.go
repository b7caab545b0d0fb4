package kv

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/consul-vip/consul-vip/internal/lib/printable"
)

// Description is the host of a member, as its member key describes it.
//
// Each value in Settings is text: first the value that most addresses have, and then the exceptions. Only the first exception
// is written out, and a digest replaces the others. OwnSettings has only digests.
type Description struct {
	Links      []DescribedLink `json:"links,omitempty"`
	Pools      Pools           `json:"pools,omitzero"`
	MaxARPRate int             `json:"max_arp_rate,omitempty"`
	// Settings are the settings that should be the same on all hosts: see package drift.
	Settings map[string]string `json:"settings,omitempty"`
	// DroppedProbes are the first few owners that do not answer this host's probes.
	DroppedProbes []Probes `json:"dropped_probes,omitempty"`
	// Unreachable are the first few addresses for which their owners do not answer this host.
	Unreachable []Unreachable `json:"unreachable,omitempty"`
	// OwnSettings are the settings that may differ between hosts: see drift.Own.
	OwnSettings map[string]string `json:"own_settings,omitempty"`
	// ReloadRefused says that the last reload has failed. The error stays on the host, because it may quote a secret.
	ReloadRefused bool `json:"reload_refused,omitempty"`
	// RefusedServices are the services of required checks that the member's ACL token may not read. The check of a refused
	// service keeps its last result.
	RefusedServices []string `json:"refused_services,omitempty"`
}

// Refusal says for people which services of required checks the member may not read. It is empty if there is none.
func (d Description) Refusal() string {
	if len(d.RefusedServices) == 0 {
		return ""
	}
	return "its ACL token may not read the service of a required check: " + printable.List(d.RefusedServices, printable.Few)
}

// DescribedLink is a link of a member that has, or may get, addresses.
type DescribedLink struct {
	Interface string         `json:"interface"`
	MACs      []string       `json:"macs"`
	Addrs     []netip.Prefix `json:"addrs,omitempty"` // the host's own addresses
	LinkLocal netip.Addr     `json:"link_local,omitzero"`
	// Gateway and Gateway6 are the gateways of the link's default routes. Only doctor and status read them.
	Gateway  netip.Addr `json:"gateway,omitzero"`
	Gateway6 netip.Addr `json:"gateway6,omitzero"`
	// Witnesses are the gateways, and the named witnesses that are on the link's segment. Without any, the list is empty. It is nil
	// for members up to 0.17.0, which do not publish it.
	Witnesses []netip.Addr `json:"witnesses,omitzero"`
}

// The kinds of probe.
const (
	Unicast   = "unicast"
	Broadcast = "broadcast"
)

// Probes says what becomes of a host's probes to an owner that answers its pings.
type Probes struct {
	Owner     string     `json:"owner"`
	Interface string     `json:"interface"` // the interface of the host that has sent the probes
	VIP       netip.Addr `json:"vip"`
	Dropped   []string   `json:"dropped"` // the kinds of probe that get no answer
}

// Kinds names the kinds of probe that are dropped, for people.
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

// Unreachable is a virtual IP for which its owner does not answer, although the owner answers for its own address.
type Unreachable struct {
	VIP   netip.Addr `json:"vip"`
	Owner string     `json:"owner"`
}

// Cause names the likely cause.
func (u Unreachable) Cause() string {
	return fmt.Sprintf("a hypervisor or switch probably lets %s send only from its own address (anti-spoofing, port security)", u.Owner)
}

// String describes the fault and its likely cause.
func (u Unreachable) String() string {
	return fmt.Sprintf("%s holds %s, but does not answer for it: %s", u.Owner, u.VIP, u.Cause())
}

// same reports whether two descriptions say the same. It compares their encodings, in which a nil list and an empty list are
// alike.
func (d Description) same(o Description) bool {
	a, _ := json.Marshal(d)
	b, _ := json.Marshal(o)
	return string(a) == string(b)
}

// Has reports whether a MAC is one of the host's.
func (d Description) Has(mac string) bool {
	return slices.ContainsFunc(d.Links, func(l DescribedLink) bool { return slices.Contains(l.MACs, mac) })
}
