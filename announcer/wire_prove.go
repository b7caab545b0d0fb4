package announcer

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"time"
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
	// then go out in 20 ms instead of 80, unless there is a budget.
	Recheck bool

	// Strangers are stations that claimed Addr. Each must be silent for 20 ms.
	Strangers []net.HardwareAddr

	// Witnesses prove that silence means something. Hosts with a MAC of the Strangers count
	// only once they are found without the address, and of the Owners only those that have
	// answered that they have let it go.
	Witnesses Witnesses

	// Others returns the Wires of other families on the segment, which may have heard an owner later than this one.
	// It must not block. Nil: there are none.
	Others func() []*Wire

	// Timeout is how long answers may keep coming. With 0 the first one ends Prove.
	Timeout time.Duration

	// Waiting is called at the start and after each round with what the proof waits for. Any goroutine may call it,
	// one at a time. It must not block. May be nil.
	Waiting func(ProofWait)
}

// Prove returns once it is proved that no station has c.Addr. In rounds at least 1 ms
// apart it sends a probe for the address to each owner, and right after it a request
// for the owner's own address. Ethernet keeps the order of unicast frames between two
// stations (IEEE 802.1Q, section 6.5.3), and a kernel answers them in order. So an owner that
// answers the second but not the first does not have the address, unless a frame got
// lost. Several such rounds in a row are proof: three on a link without loss, nine on
// one of unknown loss.
//
// The silence of an owner proves nothing unless a witness answers meanwhile. Then it
// takes eight windows of 10 ms, and sixteen if there is no witness. Answers may be up to a second
// late, and each counts for one window. The silence also lasts twice the round trip that [Wire.CheckHost]
// measures to the owner by ping, or else [UnmeasuredSilence]. A witness that
// should answer but does not makes all silence void until c.Timeout; after that the
// owner's kernel should have removed the address, and silence counts as without witness.
// One that had long been silent when the owner was still heard need not answer, not even the gateway.
//
// Any claim of the address is an answer. Up to one round in four is also broadcast. A MAC of
// no owner that answers is probed directly, and has the address only if it answers
// that: switches answer broadcasts for stations that are gone.
//
// An owner that answers again after it seemed to have released the address proves nothing for a second, because
// something on the way drops frames.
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
