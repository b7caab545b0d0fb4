package vip

import (
	"cmp"
	"context"
	"errors"
	"math"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/lib/clock"
	"github.com/consul-vip/consul-vip/internal/report/peer"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// whileProving is a timeout that does not end before the proof.
const whileProving time.Duration = math.MaxInt64

// prove returns when a proof or their released frames show that no previous owner has the address. A machine that still answers
// after the owners' TTLs is a stranger, unless it may be a keeper. A known stranger is a conflict at its first answer.
func (t *takeover) prove(ctx context.Context, before []leasestate.Before) (f freed, o outcome) {
	began := time.Now()
	took := func() string { return time.Since(began).Round(10 * time.Microsecond).String() }
	var proof announcer.Proof
	for left, proved := before, false; !proved; {
		var released []leasestate.Before
		var inUse *announcer.InUseError
		var err error
		proof, released, err = t.probe(ctx, left)
		switch {
		case ctx.Err() != nil:
			return f, outcome{how: holdEnded}
		case err == nil:
			proved = true
		case len(released) > 0:
			t.vip.log.Info("the previous owner has released the address", "from", released[0].Node)
			left = slices.DeleteFunc(slices.Clone(left), func(b leasestate.Before) bool { return slices.Contains(released, b) })
			if released[0].Node == t.hold.previousNode() { // it has served until now, so it has yielded to no earlier keeper
				f.unanswered, left = split(left, func(b leasestate.Before) bool { return t.staysSilent(b, began) })
				f.silent = t.vip.segment.hostsOf(f.unanswered)
			}
			proof, proved = announcer.Proof{Since: time.Now()}, len(left) == 0 && t.hold.stranger == nil
			f.gone = proof.Since
		case errors.Is(err, errNewWitness):
		case !errors.As(err, &inUse):
			return f, t.vip.fitness.proofFailed(err)
		case mayKeep(t.keepers(left), inUse.MAC) && !errors.Is(err, errOtherProgram):
			t.vip.log.Warn("the previous owner keeps the address and does not give way", "mac", inUse.MAC.String())
		default:
			o = t.hold.stillContested(announcer.Claim{Addr: t.vip.Config().Addr(), MAC: inUse.MAC})
			t.vip.logConflict(o, "probed_for", took())
			return f, o
		}
	}
	f.since = proof.Since
	f.gone = cmp.Or(proof.LastAnswer, f.gone)
	if proof.Answered {
		t.proofs = 0
	}
	if proof.By != announcer.ProvedByAnswer {
		// Leave the unknown owner out of the record. It can never answer, so every later proof would wait for its silence.
		f.silent, f.unanswered = t.vip.segment.hostsOf(before), leasestate.PreviousOwners{Unproved: before}.Without("").All()
		owner := silence{hosts: []announcer.Host{t.hold.owner.Station()}, since: began}
		f.ownerHeard = len(f.unanswered) > 1 && owner.heard(t.vip.Link().Wire)
	}
	t.proofs++
	if t.proofs < maxUnansweredProofs {
		t.silence = silence{hosts: f.silent, since: time.Now()}
	}
	t.vip.log.Info("no station has the address", "proof", proof.By.String(), "rounds", proof.Rounds, "took", took())
	if t.clearance != nil && proof.By == announcer.ProvedByAnswer { // a silence takes long enough for a regular signal
		t.clearance.Recheck(cmp.Or(f.gone, t.began))
	}
	// If this host has lost the lock without noticing, the next holder has waited for the same release and binds now too.
	t.vip.waiting.begin(waitConfirmation)
	if t.lock.ConfirmIfBlind(ctx) != nil {
		return f, outcome{how: holdEnded}
	}
	return f, outcome{}
}

// staysSilent reports whether a previous owner was silent for the last owner, and has sent this host no frame since a time.
func (t *takeover) staysSilent(b leasestate.Before, since time.Time) bool {
	s := silence{hosts: []announcer.Host{t.vip.segment.hostOf(b)}, since: since}
	return slices.Contains(t.hold.previous.Silent, b) && !s.heard(t.vip.Link().Wire)
}

// maxUnansweredProofs limits how often a frame of a silent host forces another proof. Otherwise a host that sends frames but
// answers no probe would prevent the bind for ever.
const maxUnansweredProofs = 3

// probe runs one proof on the wire. A released frame interrupts it: the late one of a handover, or that of a keeper
// which gives way. released are the owners that have sent one.
func (t *takeover) probe(ctx context.Context, before []leasestate.Before) (proof announcer.Proof, released []leasestate.Before, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	interrupt := func() { cancel(nil) }
	var listening sync.WaitGroup
	var handedOver bool
	var gaveWay string
	var unanswered atomic.Pointer[time.Time] // when the latest round ended; nil if the address answered in it
	if t.hold.awaitsReleased(before) {
		listening.Go(func() {
			handedOver = t.awaitReleased(ctx, whileProving)
			if handedOver {
				interrupt()
			}
		})
	}
	if keepers := t.keepers(before); len(keepers) > 0 {
		listening.Go(func() {
			gaveWay = t.askToGiveWay(ctx, keepers, unanswered.Load)
			interrupt()
		})
	}
	c := announcer.ProofConfig{
		Addr: t.vip.Config().Addr(), Source: t.vip.segment.source(), Owners: t.vip.segment.hostsOf(before), Witnesses: t.vip.segment.witnesses(""),
		Pause: ToleratedPause(t.vip.Config()), Lifetime: lifetimeAfterKill(t.vip.Config().DeadMan, t.vip.env.CheckTTL), Timeout: t.ttlOf(before),
	}
	looked, program := time.Now(), programWatch{vip: t.vip, hold: t.hold}
	defer program.close()
	c.Waiting = func(w announcer.ProofWait) {
		if w == announcer.WaitsForRelease {
			unanswered.Store(nil)
		} else {
			unanswered.Store(new(time.Now()))
		}
		t.vip.waiting.begin(proofWait(w, before))
		if err := program.check(w); err != nil {
			cancel(err)
		}
		// Look for new witnesses here and not on a timer: in a cold start, thousands of timers would starve the session of CPU.
		if w != announcer.WaitsForWitness {
			looked = time.Now() // a slow witness misses single rounds, and a new proof would discard the evidence so far
		} else if time.Since(looked) >= waitInterval {
			looked = time.Now()
			if anyNew(t.vip.segment.witnesses("").Others, c.Witnesses.Others) {
				cancel(errNewWitness)
			}
		}
	}
	if mac := t.hold.strangerMAC(before); mac != nil {
		c.Strangers = []net.HardwareAddr{mac}
		// The owner that yielded to the stranger's first claim had already ruled out unknown hosts, so a short proof suffices.
		c.Recheck = t.hold.previous.State == leasestate.RecordContested && t.hold.stranger.Tries == 0
	}
	proof, err = t.vip.Link().Wire.Prove(ctx, c)
	interrupt()
	listening.Wait()
	for _, b := range before {
		if (handedOver && b.Node == t.hold.previous.From) || (gaveWay != "" && b.Keep == gaveWay) {
			released = append(released, b)
		}
	}
	return proof, released, err
}

// ToleratedPause returns how long a proof lets a previous owner stall: as long as the host check does. A strict takeover has
// waited longer already.
func ToleratedPause(c *config.VIP) time.Duration {
	if c.Takeover == config.TakeoverStrict {
		return 0
	}
	return c.HostCheck.Interval * time.Duration(c.HostCheck.Misses)
}

// lifetimeAfterKill returns how long a killed owner's kernel may keep the address after its check has expired. The last refresh of
// the check may be half a second older than that of the address, and the kernel may take a second longer.
func lifetimeAfterKill(deadMan, checkTTL time.Duration) time.Duration {
	return max(deadMan-checkTTL, 0) + 1500*time.Millisecond
}

// errNewWitness ends a proof, so that the next one has another witness.
var errNewWitness = errors.New("a member has joined, or has another address")

// anyNew reports whether one of the hosts has an address that none of the known ones has.
func anyNew(hosts, known []announcer.Host) bool {
	return slices.ContainsFunc(hosts, func(h announcer.Host) bool {
		return !slices.ContainsFunc(known, func(k announcer.Host) bool { return k.Addr == h.Addr })
	})
}

// keepers returns those of the previous owners, other than this host, that may keep the address.
func (t *takeover) keepers(before []leasestate.Before) []leasestate.Before {
	return slices.DeleteFunc(slices.Clone(before), func(b leasestate.Before) bool { return !isKeeper(b) || b.Node == t.vip.env.locks.Node() })
}

// askToGiveWay sends ready to previous owners while the lock is certain. It repeats ready only while the address answers
// the proof. Under max_arp_rate even the first ready waits for such an answer, because it uses up a frame that the proof
// needs. It returns the nonce of the first owner that answers with released, or an empty string when ctx ends.
func (t *takeover) askToGiveWay(ctx context.Context, keepers []leasestate.Before, unanswered func() *time.Time) string {
	addr := t.vip.Config().Addr()
	frames, answers := t.vip.Link().Wire.Handover(addr), t.vip.Link().Wire.Listen(addr) // the VIP's own are in use by the proof
	defer frames.Close()
	defer answers.Close()
	if t.vip.election.mode().failsOver() { // give a slow keeper time to signal that it serves: it then gets the lock, and nothing moves
		clock.Sleep(ctx, readyInterval/2)
	}
	for ask := t.vip.env.MaxARPRate == 0; ctx.Err() == nil; {
		for _, b := range keepers {
			mac := peer.DecodeOwner(b.Owner).InterfaceMAC()
			ready, released := keepNonces(b.Keep)
			if ask {
				// The owner must not unbind an address that this host could not bind.
				if t.lock.Confirm(ctx, t.lock.Now()-longestGap/2) != nil {
					return ""
				}
				t.vip.segment.sendReady(ctx, mac, ready)
			}
			if frames.AwaitReleased(ctx, mac, released, readyInterval/time.Duration(len(keepers))) {
				return b.Keep
			}
		}
		select {
		case answer := <-answers.Claims():
			round := unanswered()
			ask = round == nil || answer.Received.After(*round) // with a long round trip, the answer arrives after its round has ended
		default:
			ask = false
		}
	}
	return ""
}
