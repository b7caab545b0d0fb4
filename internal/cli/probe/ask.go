// Package probe implements "consul-vip probe", which finds the stations that answer for an address and compares them
// with the owner in Consul.
//
// [Asker] sends the probes. [Judge] and [Alone] evaluate the answers, and do no I/O.
package probe

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/netif"
)

// Target is an address to probe.
type Target struct {
	Addr      netip.Addr
	Interface string // if empty, the one whose subnet contains the address
}

// Found is what the probes and this host's kernel report about a Target.
type Found struct {
	Target
	Answers  []announcer.Answer // from other stations
	Here     bool               // this host has the address
	MAC      net.HardwareAddr   // of the interface
	Neighbor net.HardwareAddr   // in this host's neighbor entry for the address, or nil
	Err      error              // why the address could not be probed
}

// Asker probes addresses. Close it after use.
type Asker struct {
	host         *netif.Host
	tries        int
	window       time.Duration
	log          hclog.Logger
	wiresRunning sync.WaitGroup
	wires        map[wireKey]*announcer.Wire
}

// wireKey identifies a wire.
type wireKey struct {
	index  int
	family announcer.Family
}

// NewAsker returns an Asker that sends tries probes for each address, and waits for window after each probe.
func NewAsker(tries int, window time.Duration, log hclog.Logger) (*Asker, error) {
	host, err := netif.Open(netif.AgentTag, log)
	if err != nil {
		return nil, err
	}
	return &Asker{host: host, tries: tries, window: window, log: log, wires: map[wireKey]*announcer.Wire{}}, nil
}

// Ask probes all targets concurrently, and returns the results in the order of the targets.
func (a *Asker) Ask(ctx context.Context, targets []Target) []Found {
	found := make([]Found, len(targets))
	running, stop := context.WithCancel(ctx)
	defer a.wiresRunning.Wait()
	defer stop()
	var probes sync.WaitGroup
	for i, t := range targets {
		f := &found[i]
		f.Target = t
		ifi, wire, err := a.wire(running, t)
		if err != nil {
			f.Err = err
			continue
		}
		f.Interface = ifi.Name
		f.MAC = ifi.HardwareAddr
		probes.Go(func() { f.Err = a.ask(ctx, f, ifi.Index, wire) })
	}
	probes.Wait()
	clear(a.wires)
	return found
}

// wire returns a target's interface and wire. A wire that it opens runs until ctx ends.
func (a *Asker) wire(ctx context.Context, t Target) (*net.Interface, *announcer.Wire, error) {
	ifi, err := a.host.Find(t.Addr, t.Interface)
	if err != nil {
		return nil, nil, err
	}
	key := wireKey{ifi.Index, announcer.FamilyOf(t.Addr)}
	if w := a.wires[key]; w != nil {
		return ifi, w, nil
	}
	identity, err := a.host.Identity(ifi.Index)
	if err != nil {
		return nil, nil, err
	}
	w, err := announcer.Open(ifi, key.family, announcer.Options{Own: a.host.Own, Source: identity.Source, Logger: a.log})
	if err != nil {
		return nil, nil, err
	}
	a.wires[key] = w
	a.wiresRunning.Go(func() { _ = w.Run(ctx) }) // WhoHas returns the same error
	if identity.Gateway.IsValid() {              // where probes pass, WhoHas need not send requests, which a proxy would answer
		w.TrySourceFilter(ctx, []announcer.Host{{Addr: identity.Gateway}})
	}
	return ifi, w, nil
}

// ask probes one target and fills in f.
func (a *Asker) ask(ctx context.Context, f *Found, index int, w *announcer.Wire) error {
	identity, err := a.host.Identity(index)
	if err != nil {
		return err
	}
	bound, err := a.host.Bound(f.Addr)
	if err != nil {
		return err
	}
	perLink := f.Addr.Is6() && f.Addr.IsLinkLocalUnicast() // on another interface it is another address
	f.Here = slices.ContainsFunc(bound, func(on int) bool { return on == index || !perLink })
	// Read the neighbor entry first, because the answers may change it.
	f.Neighbor, err = a.host.Neighbor(index, f.Addr)
	if err != nil {
		return err
	}
	f.Answers, err = w.WhoHas(ctx, announcer.Query{Addr: f.Addr, Source: identity.Source(f.Addr), Tries: a.tries, Window: a.window})
	return err
}

// Close closes the Asker. No call of Ask may be in progress.
func (a *Asker) Close() error { return a.host.Close() }

// ErrInterface reports whether err means that no interface, or more than one, matches a target.
func ErrInterface(err error) bool {
	return errors.Is(err, netif.ErrNoInterface) || errors.Is(err, netif.ErrAmbiguous)
}
