package announcer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/consul-vip/consul-vip/announcer/internal/pace"
	"github.com/consul-vip/consul-vip/internal/lib/latest"
)

// ProofConfig says which address to probe for, and who may have it.
type ProofConfig struct {
	Addr netip.Addr // the floating address

	// Source is an address of this host on the segment, from which other hosts are
	// asked for their own addresses. Without it there is no witness, and only silence
	// proves anything.
	Source netip.Addr

	// Owners are the hosts whose kernels may still have Addr. Each must prove that it
	// does not. A Host without MACs is an unknown station. With no Owners and no
	// Strangers, one of these is assumed.
	Owners []Host

	// Recheck says that the unknown owner was silent in an earlier proof, and only may have returned since. Its probes
	// then take 20 ms instead of half a second, unless there is a budget.
	Recheck bool

	// Strangers are stations that claimed Addr. Each must be silent for 20 ms, or longer on a slow or unmeasured link.
	Strangers []net.HardwareAddr

	// Witnesses prove that silence means something. A host that has had the address counts only after it has answered
	// that it has let go.
	Witnesses Witnesses

	// Others returns the Wires of other families on the segment, which may have heard an owner later than this one.
	// It must not block. Nil: there are none.
	Others func() []*Wire

	// Pause is the longest stall of an owner with a MAC that must not pass for its release. A quarter of a second is always
	// covered. The time for which [Wire.CheckHost] has asked the owner in vain counts towards it.
	Pause time.Duration

	// Lifetime is how much longer a kernel may have the address if its owner's process has died. A station that answers for
	// longer is asked only every 20 ms. 0: every station is asked each millisecond until Timeout.
	Lifetime time.Duration

	// Timeout is how long answers may keep coming. With 0 the first one ends Prove, unless it may be a switch's.
	Timeout time.Duration

	// Waiting is called at the start and after each round with what the proof waits for. Any goroutine may call it,
	// one at a time. It must not block. May be nil.
	Waiting func(ProofWait)
}

// Prove returns once it is proved that no station has c.Addr. It sends each owner a probe for the address, and right after
// it a request for the owner's own address. An owner that answers only the request, in enough rounds, has let go. Some probes
// are broadcast, and each other MAC that answers is probed too.
//
// A silent station takes [UnmeasuredSilence] or more. If a witness should answer but does not, silence counts only after
// c.Timeout, when the owner's kernel should have removed the address. docs/internals/protocol.md has all rules.
//
// The error is an *InUseError if a stranger answers, or somebody else after c.Timeout.
// It wraps ErrNotSent if no frame could be sent for a second; whether the address is in
// use is then unknown. Else it wraps ErrUnsupportedFamily, or is ErrClosed or the cause
// of ctx.
//
// All calls of a Wire share its rate limit, and their requests to the same host. With [Options.Budget] a call keeps
// its place in the queue only while its rounds add evidence, so one that waits for an owner delays no other.
func (w *Wire) Prove(ctx context.Context, c ProofConfig) (Proof, error) {
	addr, err := w.family.unmap(c.Addr)
	if err != nil {
		return Proof{}, fmt.Errorf("prove that nobody has the address: %w", err)
	}
	c.Addr = addr
	return w.prover.prove(ctx, c)
}

// A Proof says how it was proved that no station has an address.
type Proof struct {
	By     ProofBy // the weakest way that was needed
	Rounds int     // of the host that took the most
	Took   time.Duration

	// Since is when the last round began. No station has answered for the address
	// since then. Prove has seen all claims that were received before.
	Since time.Time
	// Answered says that a station still had the address when Prove began.
	Answered bool
	// LastAnswer is when the address last answered a probe or a ping. It is zero if it never did, or if the next probe
	// had to wait for over half a second.
	LastAnswer time.Time
}

// ProofBy is the way in which it was proved that a host has let an address go.
type ProofBy int

// The ways of a proof, the strongest first.
const (
	// ProvedByAnswer: the host answered for its own address, and not for this one.
	ProvedByAnswer ProofBy = iota
	// ProvedByWitness: the host was silent while a witness answered.
	ProvedByWitness
	// ProvedBySilence: the host was silent, and there was no witness.
	ProvedBySilence
)

// String returns the way in words, such as "silence with a witness".
func (b ProofBy) String() string {
	switch b {
	case ProvedByAnswer:
		return "answer"
	case ProvedByWitness:
		return "silence with a witness"
	case ProvedBySilence:
		return "silence"
	}
	return fmt.Sprintf("proof %d", int(b))
}

// A ProofWait is what keeps a proof from ending.
type ProofWait int

// The waits, from the shortest to the longest.
const (
	// WaitsForRounds: nothing but the rounds that every proof needs.
	WaitsForRounds ProofWait = iota
	// WaitsForBudget: the same, but each round waits for frames of the [Budget].
	WaitsForBudget
	// WaitsForWitness: a previous owner is silent, and so are the witnesses.
	WaitsForWitness
	// WaitsForRelease: a station still answers for the address.
	WaitsForRelease
)

// InUseError says that a station kept answering for an address.
type InUseError struct {
	Addr netip.Addr
	MAC  net.HardwareAddr // of the station that answered last
}

// Error names the address and the MAC that has it.
func (e *InUseError) Error() string {
	return fmt.Sprintf("%s is in use by %s", e.Addr, e.MAC)
}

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

func (pr *prover) prove(ctx context.Context, c ProofConfig) (Proof, error) {
	began := time.Now()
	p := &proof{prover: pr, config: c, began: began, deadline: began.Add(c.Timeout), added: latest.NewWake()}
	p.open()
	p.reportWait()
	if err := p.run(ctx); !errors.Is(err, errFree) {
		return Proof{}, err
	}
	result := p.result
	result.Took = time.Since(began)
	return result, nil
}

// capped reports whether frames wait for a budget.
func (pr *prover) capped() bool { return pr.sender.budget.Limited() }
