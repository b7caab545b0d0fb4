package announcer

import (
	"bytes"
	"context"
	"net"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/consul-vip/consul-vip/announcer/internal/pace"
	"github.com/consul-vip/consul-vip/internal/latest"
)

const (
	// ownedRate is the number of probes or pings per second, of all proofs together, to hosts that still answer for
	// the address. It leaves half of the pacer's rate to the other frames.
	ownedRate = 5000

	// maxSilentRounds limits the rounds of all proofs that wait for a silent host at the same time. Each lasts an
	// answerWindow. With hundreds of them, timers would be late and frames unread, and such rounds prove nothing.
	maxSilentRounds = 48
)

// A prover runs the proofs of a Wire, and holds the limits that they share. It is safe for concurrent use.
type prover struct {
	neighbors    *neighbors
	sender       *sender
	receiver     *receiver
	pingLimit    *rate.Limiter
	silentRounds chan struct{} // a semaphore
	owned        atomic.Int64  // suspects that answer for their address
}

func newProver(ns *neighbors) *prover {
	return &prover{
		neighbors: ns, sender: ns.sender, receiver: ns.receiver,
		pingLimit: pace.NewLimiter(), silentRounds: make(chan struct{}, maxSilentRounds),
	}
}

// prove implements [Wire.Prove].
func (pr *prover) prove(ctx context.Context, c ProofConfig) (Proof, error) {
	began := time.Now()
	p := &proof{
		prover: pr, config: c, began: began, deadline: began.Add(c.Timeout),
		suspects: pr.suspectsOf(c), added: latest.NewWake(), done: make(chan struct{}),
	}
	p.reportWait()
	pr.receiver.pollPings() // earlier answers do not count
	p.gaugeSegment()
	for _, s := range p.suspects {
		if s.kind == owner {
			p.gauge(s)
		}
	}
	defer pr.receiver.onClaim(c.Addr, p.recordClaim).Close()
	if err := p.run(ctx); err != nil {
		return Proof{}, err
	}
	result := p.result
	result.Took = time.Since(began)
	return result, nil
}

// ownedSpacing is the time between two frames for an address that its owner still has.
func (pr *prover) ownedSpacing() time.Duration {
	return time.Duration(pr.owned.Load()) * time.Second / ownedRate
}

// suspectsOf returns the owners and strangers of c, or one unknown station if there are none. A probe to a MAC of this
// host would prove nothing, so an owner without another MAC is unknown too, and is probed by broadcast.
func (pr *prover) suspectsOf(c ProofConfig) (all []*suspect) {
	family := pr.neighbors.family
	foreign := func(macs ...net.HardwareAddr) (others []net.HardwareAddr) {
		for _, mac := range macs {
			if IsStation(mac) && !pr.sender.own.mayBeOwn(mac) {
				others = append(others, bytes.Clone(mac))
			}
		}
		return others
	}
	for _, h := range c.Owners {
		s := newSuspect(owner, Host{Addr: h.Addr.Unmap(), MACs: foreign(h.MACs...)})
		if !s.unknown() && family.has(s.host.Addr) && family.has(c.Source) {
			s.neighbor = pr.neighbors.of(s.host, c.Source)
		}
		if !s.unknown() && pr.sender.canPing() && family.has(c.Source) {
			s.pinger = &pinger{host: s.host}
		}
		all = append(all, s)
	}
	for _, mac := range foreign(c.Strangers...) {
		all = append(all, newSuspect(stranger, Host{MACs: []net.HardwareAddr{mac}}))
	}
	if len(all) == 0 {
		all = append(all, newSuspect(owner, Host{}))
	}
	return all
}
