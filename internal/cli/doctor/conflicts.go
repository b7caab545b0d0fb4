package doctor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/internal/report/peer"
	"github.com/consul-vip/consul-vip/netif"
)

const (
	// An address gets a second probe, in case a frame is lost. A machine has answerWindow to answer each.
	conflictProbes = 2
	answerWindow   = 100 * time.Millisecond
	// Within conflictsTimeout doctor probes for about 600 addresses, or for 10 under max_arp_rate.
	probedAtOnce     = 16
	conflictsTimeout = 8 * time.Second
)

var errNoTime = errors.New("no time is left; use consul-vip probe")

// Owned is an address that this host serves, with the other machines that answer for it.
type Owned struct {
	Addr    netip.Addr
	Answers []announcer.Answer
	Err     error // why Answers are unknown
}

// String returns the address.
func (o Owned) String() string { return o.Addr.String() }

// readConflicts probes for the addresses that this host serves. The agent only listens for conflicts, so it misses a machine
// that has the address but announces nothing, as after a stall.
func (f *Facts) readConflicts(ctx context.Context) error {
	host, err := netif.Open(netif.AgentTag, hclog.NewNullLogger())
	if err != nil {
		return err
	}
	defer host.Close()
	ctx, cancel := context.WithTimeoutCause(ctx, conflictsTimeout, errNoTime)
	defer cancel()
	for _, l := range f.Links {
		for _, family := range []announcer.Family{announcer.IPv4, announcer.IPv6} {
			if owned := f.ownedOn(l, family); len(owned) > 0 {
				f.Owned = append(f.Owned, f.probeAll(ctx, l, host.Own, owned)...)
			}
		}
	}
	return nil
}

// ownedOn returns the addresses that this host has bound on a link, and whose locks show no move in progress.
func (f *Facts) ownedOn(l Link, family announcer.Family) (owned []Owned) {
	if f.Keys == nil || f.Keys.Filtered || f.node() == "" {
		return nil
	}
	for _, addr := range l.Bound {
		if announcer.Of(addr) == family && !slices.Contains(l.Foreign, addr) && f.Keys.ServedBy(addr.String()) == f.node() {
			owned = append(owned, Owned{Addr: addr})
		}
	}
	return owned
}

// probeAll fills in the results of addresses of one family. isOwn recognizes the answers of this host's other interfaces.
func (f *Facts) probeAll(ctx context.Context, l Link, isOwn func(net.HardwareAddr) (bool, error), owned []Owned) []Owned {
	// With Options.Source the wire would also ask as a client does. A proxy may answer that, and the agent would yield to it.
	wire, closeWire, err := openWire(ctx, l, announcer.Of(owned[0].Addr), announcer.Options{Own: isOwn})
	if err != nil {
		for i := range owned {
			owned[i].Err = err
		}
		return owned
	}
	defer closeWire()
	atOnce, window := probedAtOnce, answerWindow
	if f.capped() {
		atOnce, window = 1, answerWindow+cappedProbePause
	}
	var probing errgroup.Group
	probing.SetLimit(atOnce)
	for i := range owned {
		probing.Go(func() error {
			o := &owned[i]
			o.Answers, o.Err = wire.WhoHas(ctx, announcer.Query{Addr: o.Addr, Tries: conflictProbes, Window: window})
			return nil
		})
	}
	_ = probing.Wait() // none fails
	return owned
}

// conflicts finds a second owner of this host's addresses.
func conflicts(f *Facts) (findings []Finding) {
	byRival := map[string][]Owned{}
	for _, o := range f.Owned {
		for _, answer := range o.Answers {
			if who := f.rival(o.Addr, answer.MAC); who != "" {
				byRival[who] = append(byRival[who], o)
			}
		}
	}
	for _, who := range slices.Sorted(maps.Keys(byRival)) {
		findings = append(findings, Finding{
			Status: Problem, Found: fmt.Sprintf("%s also answers for %s, which this host serves", who, list(byRival[who])),
			Cost: "clients reach either machine; the agent has heard this answer too, and acts as on_conflict says", Fix: evict,
		})
	}
	if probed := filter(f.Owned, func(o Owned) bool { return o.Err == nil }); len(probed) > 0 {
		findings = orOK(findings, "no foreign machine answers for %s", list(probed))
	}
	if rest := filter(f.Owned, func(o Owned) bool { return o.Err != nil }); len(rest) > 0 {
		findings = append(findings, skipped("could not probe for %s: %v", list(rest), rest[0].Err)...)
	}
	return findings
}

// rival names who has answered for an address. It is empty for a member's agent, to which the address may just have moved.
func (f *Facts) rival(addr netip.Addr, mac net.HardwareAddr) string {
	switch node := peer.MemberWith(f.Keys, mac); {
	case node == "":
		return "the machine with the MAC " + mac.String()
	case peer.HasOtherProgram(f.Keys, addr.String(), node):
		return "keepalived or another program on " + node
	}
	return ""
}
