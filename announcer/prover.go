package announcer

import (
	"context"
	"errors"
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
	p := &proof{prover: pr, config: c, began: began, deadline: began.Add(c.Timeout), added: latest.NewWake()}
	pr.receiver.pollPings()
	p.open()
	p.reportWait()
	if err := p.run(ctx); !errors.Is(err, errFree) {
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

// capped reports whether frames wait for a budget.
func (pr *prover) capped() bool { return pr.sender.budget.Limited() }
