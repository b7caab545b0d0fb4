package announcer

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/announcer/internal/frame"
	"github.com/consul-vip/consul-vip/announcer/internal/pace"
)

// A Query asks which stations have an address.
type Query struct {
	Addr   netip.Addr
	Source netip.Addr // an address of this host on the segment; may be the zero Addr

	Tries  int           // how often everybody is asked, more than 0
	Window time.Duration // how long an answer to each probe may take, more than 0
}

// An Answer is what a station said to a Query.
type Answer struct {
	MAC net.HardwareAddr

	// Delay is the shortest time from a probe to an answer.
	Delay time.Duration

	// Direct says that the station has also answered when it alone was asked. A switch that suppresses ARP, and a proxy,
	// answer broadcasts for others.
	Direct bool
}

// WhoHas probes for an address and returns the other stations that have it, ordered by their first answers. It asks everybody
// q.Tries times, and then sends a unicast probe to each station that has answered, which takes one more window. This host does
// not answer.
//
// If nobody answers and [Wire.Copies] is true, WhoHas starts again and sends ordinary requests, as a client does. A host with
// proxy ARP may answer those requests.
//
// The error wraps ErrNotSent if no frame could be sent: whether anybody has the address is
// then unknown. Else it wraps errUnsupportedFamily, or is ErrClosed or the cause of ctx.
func (w *Wire) WhoHas(ctx context.Context, q Query) ([]Answer, error) {
	addr, err := w.family.unmap(q.Addr)
	switch {
	case err != nil:
		return nil, fmt.Errorf("who has the address: %w", err)
	case q.Tries <= 0, q.Window <= 0:
		return nil, fmt.Errorf("who has %s: %d tries with a window of %s", addr, q.Tries, q.Window)
	}
	c := &whoHas{sender: w.sender, addr: addr, source: q.Source, asked: map[mac48]time.Time{}}
	l := w.receiver.onClaim(addr, c.record)
	defer l.Close()
	found, err := c.run(ctx, q)
	if err == nil && len(found) == 0 && q.Source.IsValid() && w.Copies(addr) {
		c.asClient = true
		return c.run(ctx, q)
	}
	return found, err
}

// run asks everybody, and then each station that has answered.
func (c *whoHas) run(ctx context.Context, q Query) ([]Answer, error) {
	for range q.Tries {
		if err := c.ask(ctx, frame.Broadcast); err != nil {
			return nil, err
		}
		if err := sleep(ctx, q.Window); err != nil {
			return nil, err
		}
	}
	found := c.found()
	for _, f := range found {
		if err := c.ask(ctx, f.MAC); err != nil {
			return nil, err
		}
	}
	if len(found) > 0 {
		if err := sleep(ctx, q.Window); err != nil {
			return nil, err
		}
	}
	return c.found(), nil
}

// whoHas is one call of WhoHas.
type whoHas struct {
	sender   *sender
	addr     netip.Addr
	source   netip.Addr
	asClient bool // it sends requests instead of probes

	mu      sync.Mutex          // guards all following fields
	asked   map[mac48]time.Time // when each MAC, including the broadcast address, was last probed
	answers []Answer
}

// ask sends a probe to a MAC.
func (c *whoHas) ask(ctx context.Context, to net.HardwareAddr) error {
	return c.sender.sendOne(ctx, pace.CheckClass, func(own net.HardwareAddr) frame.Frame {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.asked[mac48(to)] = time.Now()
		if c.asClient {
			return c.sender.protocol.Request(to, own, c.source, c.addr)
		}
		return c.sender.protocol.Probe(to, own, c.source, c.addr, netip.Addr{})
	})
}

// record adds a claim to the answers. The reader calls it.
func (c *whoHas) record(claim Claim) {
	c.mu.Lock()
	defer c.mu.Unlock()
	at, direct := c.asked[mac48(claim.MAC)]
	if !direct {
		at = c.asked[mac48(frame.Broadcast)]
	}
	if claim.Received.Before(at) {
		return // the claim arrived before the latest probe was sent, so it answers an earlier probe
	}
	delay := claim.Received.Sub(at)
	for i, known := range c.answers {
		if bytes.Equal(known.MAC, claim.MAC) {
			c.answers[i].Delay = min(known.Delay, delay)
			c.answers[i].Direct = known.Direct || direct
			return
		}
	}
	c.answers = append(c.answers, Answer{MAC: claim.MAC, Delay: delay, Direct: direct})
}

// found returns the answers until now.
func (c *whoHas) found() []Answer {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.answers)
}

// Probe asks all stations whether they have addr. A [Listener] receives the answers as claims. It blocks and fails
// as [Wire.SendReady] does.
func (w *Wire) Probe(ctx context.Context, addr netip.Addr) error {
	return w.sendProbes(ctx, pace.ProbeClass, addr, Nonce{}, frame.Broadcast)
}

// Request asks one MAC for addr from source, an address of this host. A [Listener] receives the answer as a claim that is
// not Indirect. It blocks and fails as [Wire.SendReady] does.
func (w *Wire) Request(ctx context.Context, addr, source netip.Addr, to net.HardwareAddr) error {
	addr, addrErr := w.family.unmap(addr)
	source, sourceErr := w.family.unmap(source)
	if err := cmp.Or(addrErr, sourceErr); err != nil {
		return err
	}
	return w.sender.sendOne(ctx, pace.ProbeClass, func(own net.HardwareAddr) frame.Frame {
		return w.sender.protocol.Request(to, own, source, addr)
	})
}

// Copies reports whether ready, released and signals about addr take two frames for a single MAC; see [Options.Source]. These
// frames cannot wait for the test for a source filter, so they are copied until a test has ruled a filter out. IPv6 has no
// such test, so there they are always copied.
func (w *Wire) Copies(addr netip.Addr) bool {
	return (w.family == IPv6 || w.sender.filter.mayDrop()) && w.sender.source(addr).IsValid()
}

// sendProbes sends a probe for addr that carries n to each MAC, even if one fails. Only the first MAC may be a single
// station's, because no other gets a copy.
func (w *Wire) sendProbes(ctx context.Context, class pace.Class, addr netip.Addr, n Nonce, macs ...net.HardwareAddr) error {
	addr, err := w.family.unmap(addr)
	if err != nil {
		return err
	}
	frames := len(macs)
	copied := IsStation(macs[0]) && w.Copies(addr) // any proxy would answer the copy of a broadcast
	if copied {
		frames++
	}
	res, err := w.sender.reserve(ctx, pace.Demand{Class: class, Frames: frames})
	if err != nil {
		return err
	}
	defer res.Release()
	for _, to := range macs {
		encode := func(own net.HardwareAddr) frame.Frame { return w.sender.protocol.NonceProbe(to, own, addr, n) }
		err = errors.Join(err, w.sender.send(ctx, res, normalRank, encode))
	}
	if copied {
		err = errors.Join(err, w.sender.sendCopy(ctx, res, normalRank, macs[0], addr, n))
	}
	return err
}
