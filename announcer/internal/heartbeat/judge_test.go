package heartbeat

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// disturbances each change an undisturbed world.
type disturbances map[string]func(draw, *world)

// inSeededWorlds calls f with many worlds for each disturbance.
func (all disturbances) inSeededWorlds(t *testing.T, f func(draw, *world) (at moment, ok bool)) {
	for name, disturb := range all {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(500) {
				d := draw{rand.New(rand.NewPCG(seed, 0))}
				w := d.world()
				disturb(d, w)
				if at, ok := f(d, w); !ok {
					require.Failf(t, "wrong verdict", "seed %d: dead at %s in %+v", seed, at, *w)
				}
			}
		})
	}
}

func neverDead(d draw, w *world) (moment, bool) {
	at := w.check(onset+4*time.Second, d.sender())
	return at, at == forever
}

// The disturbances are the worst that the rules allow for.
func TestALivingHostIsNeverDead(t *testing.T) {
	disturbances{
		"stalls": func(d draw, w *world) {
			w.roundTrip = d.upTo(w.pause() / 2)
			s := d.span(w.pause() - 2*w.roundTrip)
			w.stalls = []span{s, {s.from + time.Second, s.until + time.Second, s.holds}}
		},
		"losses": func(d draw, w *world) {
			w.busy, w.lostRounds, w.witnessTrip = false, w.misses, d.upTo(interval/2)
			w.roundTrip = w.witnessTrip + interval/2
		},
		"firewall":                func(_ draw, w *world) { w.firewall, w.lostRounds = since(onset), DecidingMisses-1 },
		"firewall of a slow host": func(d draw, w *world) { w.firewall, w.roundTrip = since(onset), d.upTo(maxAnswer) },
		"refused":                 func(d draw, w *world) { w.refused = d.span(time.Second) },
		"refused and lost": func(_ draw, w *world) {
			w.refused, w.lostRounds = span{from: onset, until: onset + time.Second}, w.misses-1
		},
		"unread": func(d draw, w *world) { w.unread = d.span(time.Second) },
		"slow host": func(d draw, w *world) {
			w.roundTrip, w.blackout, w.busy = d.upTo(maxAnswer), d.span(maxAnswer+d.upTo(time.Second)), false
		},
		"only the fallback": func(d draw, w *world) { w.fallback, w.mute, w.roundTrip = true, since(onset), d.upTo(maxAnswer) },
		"unmeasured": func(d draw, w *world) {
			w.fallback, w.mute, w.unmeasured, w.roundTrip = true, since(0), true, d.upTo(unmeasuredRoundTrip)
		},
		"hardly heard": func(_ draw, w *world) { w.stalls = []span{since(time.Duration(w.misses-1) * interval)} },
	}.inSeededWorlds(t, neverDead)
}

func TestACutOffStandbyFindsNobodyDead(t *testing.T) {
	disturbances{
		"no witness":    func(d draw, w *world) { w.witnessTrip, w.stalls = forever, []span{since(d.soon())} },
		"blackout":      func(d draw, w *world) { w.blackout = d.span(d.upTo(2 * time.Second)) },
		"stray answers": func(d draw, w *world) { w.blackout, w.strays = since(d.soon()), w.misses-1 },
		"policer": func(d draw, w *world) {
			w.firewall, w.roundTrip, w.lostRounds, w.policer = since(onset), 0, DecidingMisses-1, since(d.soon())
		},
		"old rounds": func(_ draw, w *world) {
			w.firewall, w.noBudget = since(onset), since(onset+time.Second)
			w.policer = span{from: onset, until: w.noBudget.from + maxAnswer}
		},
	}.inSeededWorlds(t, func(d draw, w *world) (moment, bool) {
		w.memberGone, w.capped = since(0), false // so that rule 7 is no help
		return neverDead(d, w)
	})
	disturbances{
		"partition": func(d draw, w *world) { // it need not cut off both at once
			split := d.soon()
			w.stalls, w.memberGone = []span{since(split)}, since(split-time.Second+d.upTo(time.Second+interval))
		},
	}.inSeededWorlds(t, neverDead)
}

func TestADeadHostIsFoundSoon(t *testing.T) {
	disturbances{
		"power loss":  func(draw, *world) {},
		"slow host":   func(d draw, w *world) { w.roundTrip = d.upTo(maxAnswer) },
		"blackout":    func(d draw, w *world) { w.blackout = d.span(d.upTo(2 * time.Second)) },
		"unread":      func(d draw, w *world) { w.unread = d.span(d.upTo(2 * time.Second)) },
		"last member": func(_ draw, w *world) { w.capped, w.memberGone = false, since(interval) },
		"presumed":    func(_ draw, w *world) { w.presumed, w.roundTrip, w.stalls = true, 0, []span{since(0)} },
	}.inSeededWorlds(t, func(d draw, w *world) (moment, bool) {
		w.stalls = append(w.stalls, since(d.soon()))
		w.witnessTrip = min(w.witnessTrip, maxAnswer-interval)
		// The silence is noticed, and then the witness must answer first pings and then ARP.
		died := w.stalls[0].from
		bound := max(died, w.blackout.until, w.unread.until) + time.Duration(w.misses+3)*interval + 2*w.witnessTrip + w.roundTrip
		at := w.check(bound, steady)
		return at, died < at && at <= bound
	})
}

// With 32 bits, the count of a host that is asked every 5 ms is full after four months. The host can still die.
func TestHeardForMonths(t *testing.T) {
	j := New(interval, 8, false, date(0))
	j.s.Heard = math.MaxInt
	j.Heard(date(instant))
	j.Ended()
	require.True(t, j.State().Established())
}

// A check that bears a longer pause must not leave a new owner unwatched for longer.
func TestAHostCanBeDeadAfterEightAnswers(t *testing.T) {
	for misses, needed := range map[int]int{3: 3, 8: 8, 32: 8, 100: 8} {
		require.False(t, State{Misses: misses, Heard: needed - 1}.Established(), "wrong verdict with %d misses", misses)
		require.True(t, State{Misses: misses, Heard: needed}.Established(), "wrong verdict with %d misses", misses)
	}
}
