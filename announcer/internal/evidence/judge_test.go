package evidence

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

// inSeededWorlds calls f with many worlds for each disturbance.
func inSeededWorlds(t *testing.T, seeds uint64, f func(d draw, w *world) (at Time, ok bool)) {
	for name, disturb := range disturbances {
		t.Run(name, func(t *testing.T) {
			for seed := range seeds {
				d := draw{rand.New(rand.NewPCG(seed, 0))}
				w := d.world()
				disturb(d, w, &w.hosts[0])
				if at, ok := f(d, w); !ok {
					require.Failf(t, "wrong verdict", "seed %d: free at %s in %+v", seed, at, *w)
				}
			}
		})
	}
}

func TestNeverFreeWhileOwned(t *testing.T) {
	inSeededWorlds(t, 4000, func(d draw, w *world) (Time, bool) {
		w.hosts[0].until = w.expiry
		at := w.prove(w.hosts[len(w.hosts)-1].until%forever+40*tick, d.schedule())
		return at, at >= w.expiry
	})
}

func TestFreeSoonAfterwards(t *testing.T) {
	inSeededWorlds(t, 1000, func(_ draw, w *world) (Time, bool) {
		at := w.proveSteadily(w.bound())
		return at, w.released() <= at && at != forever
	})
}

// smallWorlds returns the worlds of one host with each stall, blackout and run of losses that begins within some ticks.
// The host never lets go, because one that does looks the same until then.
func smallWorlds(ticks, probes int, witnesses ...Time) (all []world) {
	terms := Terms{Probes: probes, Pause: 2 * tick, Answer: 3 * instant}
	for _, witness := range witnesses {
		for _, h := range []host{{}, {unasked: true}, {roundTrip: terms.Answer}, {roundTrip: terms.Answer, unasked: true}} {
			w := world{terms: terms, needed: 3, expiry: forever, witness: witness, distinct: true}
			add := func(blackout, stall span, passes, lost int) {
				h.until, h.stall, h.passes, h.lost = forever, stall, passes, lost
				w.blackout, w.hosts = blackout, []host{h}
				all = append(all, w)
			}
			for from, end := Time(0), Time(ticks)*tick; from < end; from += instant {
				for _, holds := range []bool{false, true} {
					add(span{}, span{from, from + terms.Pause - h.roundTrip, holds}, 0, 0)
				}
				for until := from + instant; until <= end+terms.Answer && witness != never; until += instant {
					add(span{from, until, false}, span{}, 0, 0)
				}
			}
			for passes := range ticks {
				add(span{}, span{}, passes, w.mayLose(&h))
			}
		}
	}
	return all
}

func TestAllSchedules(t *testing.T) {
	const ticks, schedules = 5, 1 << (2 * 5)
	// Only with two probes does a silence fit into a stall, and one without a witness into the ticks.
	worlds := append(smallWorlds(ticks, 2, never, 0), smallWorlds(ticks, 3, 0, 3*instant)...)
	for _, w := range worlds {
		for schedule := range frames(schedules) {
			at := w.prove(ticks*tick+2*w.terms.Answer, func(i int) frames { return schedule >> (2 * i) & (probes | requests) })
			if at != forever {
				require.Failf(t, "wrong verdict", "an owned address is free at %s with the schedule %010b in %+v", at, schedule, w)
			}
		}
		w.hosts[0].until = 0
		require.NotEqual(t, forever, w.proveSteadily(w.bound()), "wrong verdict: a released address is not free in %+v", w)
	}
	t.Log(len(worlds)*schedules, "proofs")
}

// released returns when the last host stops answering for the address.
func (w *world) released() (at Time) {
	for _, h := range w.hosts {
		at = max(at, h.until)
	}
	return at
}

// bound returns when a steady sender must have its proof: a silence after all is quiet. A host that a broadcast has named
// takes another.
func (w *world) bound() Time {
	h, probes := w.hosts[0], 2*w.terms.Probes
	if h.chatter == other {
		probes *= 3
	}
	finite := func(t Time) Time { return max(t%forever, 0) }
	quiet := max(w.released(), finite(w.expiry), finite(h.stall.until), w.blackout.until, h.policed) + w.terms.Answer
	lostRequests := w.blackout.until - w.blackout.from + finite(h.stall.until) - h.stall.from // later answers are taken for theirs
	silence := 2*(lostRequests+finite(w.witness)+w.lag) + Time(probes+2)*tick + w.terms.Pause + w.terms.Answer
	return quiet + 2*silence
}

func TestReasons(t *testing.T) {
	for want, confirm := range map[Reason]func(*Suspect, Time){
		LetGo:     func(s *Suspect, at Time) { s.Answered(at, at+instant, 4) },
		Witnessed: func(s *Suspect, at Time) { s.Witnessed(at, at+instant) },
		Lone:      func(s *Suspect, _ Time) { s.NoWitness() },
	} {
		j := Judge{Terms: Terms{Probes: 3}, Expiry: forever}
		require.False(t, j.Free(), "nobody was asked")
		s := j.Add([]string{"a"}, j.Terms)
		for i := range map[Reason]Time{LetGo: 4, Witnessed: 3, Lone: 6}[want] {
			require.False(t, j.Free())
			s.Probed(i * tick)
			confirm(s, i*tick)
			s.Read(i*tick + instant)
		}
		reason, cleared := s.Cleared()
		require.True(t, cleared)
		require.Equal(t, want, reason)
	}
}

func TestAHostWithTwoMACs(t *testing.T) {
	j := Judge{Distinct: true}
	s := j.Add([]string{"a", "b"}, Terms{})
	require.NotNil(t, j.Claimed("b", 0, true), "a switch must not turn the probes away from the first")
	require.Equal(t, "a", s.Progress().Target)
	require.Nil(t, j.Claimed("b", tick, false))
	require.Equal(t, "b", s.Progress().Target)
}

// The sender reports the latest answer again and again, and its next probe may have the same time.
func TestAnAnswerCountsOnce(t *testing.T) {
	s := (&Judge{Expiry: forever}).Add(nil, Terms{})
	for _, probe := range []Time{0, instant, tick} {
		s.Probed(probe)
		if probe > 0 {
			s.Witnessed(instant, tick)
		}
	}
	require.Equal(t, 1, s.Progress().Silent)
}
