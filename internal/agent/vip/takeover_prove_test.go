package vip

import (
	"fmt"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/binding"
	"github.com/consul-vip/consul-vip/internal/agent/failover"
	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
	"github.com/consul-vip/consul-vip/lease"
	"github.com/consul-vip/consul-vip/lease/kv"
	"github.com/consul-vip/consul-vip/netif"
)

var (
	bindsAndReleases = []string{"bind", "bound", "announce", "stop announcing", "unbind"}
	exchange         = []string{"send ready to 02:00:00:00:00:02", "await released"}
)

// with returns a list of calls.
func with(parts ...any) (calls []string) {
	for _, part := range parts {
		switch part := part.(type) {
		case string:
			calls = append(calls, part)
		case []string:
			calls = append(calls, part...)
		}
	}
	return calls
}

func TestTakeoverProbesWhatMayAnswer(t *testing.T) {
	both := succession{previous: crashed.previous, before: []kv.Before{h2, h3}}
	itself := succession{before: []kv.Before{{Node: "h1", MAC: ownMAC.String(), TTL: "15s"}}}
	for name, test := range map[string]struct {
		facts succession
		calls []string
	}{
		"nobody":                 {free, nil},
		"one":                    {crashed, []string{"prove 02:00:00:00:00:02 for 15s"}},
		"two: the longer TTL":    {both, []string{"prove 02:00:00:00:00:02,02:00:00:00:00:03 for 20s"}},
		"a past stranger":        {succession{previous: free.previous, stranger: &kv.Contested{MAC: strangerMAC.String()}}, []string{"prove 02:00:00:00:00:09 for 0s"}},
		"a past program here":    {succession{previous: free.previous, stranger: &kv.Contested{MAC: ownMAC.String()}}, nil},
		"somebody unknown":       {unknown, []string{"prove  for 40s"}},
		"itself, says a record":  {itself, []string{"prove  for 15s"}},
		"stopped before, h1 too": {succession{previous: kv.Record{State: kv.RecordHandover, From: "h2", At: &time.Time{}}}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeVIP(nil)
				assert.Equal(t, outcome{how: holdEnded}, f.serve(t, test.facts, stopAtOnce))
				assert.Equal(t, with(test.calls, bindsAndReleases), f.recorded())
			})
		})
	}
}

func TestTakeoverAfterATransfer(t *testing.T) {
	both := transferred
	both.before = []kv.Before{h2, h3}
	for name, test := range map[string]struct {
		facts    succession
		released bool
		calls    []string
	}{
		"released":                               {transferred, true, exchange},
		"no released":                            {transferred, false, with(exchange, exchange, exchange, "prove 02:00:00:00:00:02 for 15s")},
		"released, but somebody else may answer": {both, true, with(exchange, "prove 02:00:00:00:00:03 for 20s")},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeVIP(nil)
				if test.released {
					f.ReleasedAt = time.Now()
				}
				o := f.serve(t, test.facts, func(stop stopper) {
					time.Sleep(time.Second - time.Millisecond)
					stop(stopped)
				})
				assert.Equal(t, holdEnded, o.how)
				assert.Equal(t, with(test.calls, bindsAndReleases), f.recorded())
			})
		})
	}
}

// The owner h2 has handed the address over, and has sent its released frame unless before lists it.
func TestProofAfterAConflictAsksTheReleasedOwner(t *testing.T) {
	type proof struct {
		owners, strangers int
		timeout           time.Duration
	}
	cleared := new(failover.Clearance)
	stranger := &kv.Contested{MAC: strangerMAC.String()}
	for name, test := range map[string]struct {
		clearance *failover.Clearance
		stranger  *kv.Contested
		before    []kv.Before
		want      proof
	}{
		"released":                       {cleared, stranger, nil, proof{1, 1, switchAnswerTime}},
		"the stranger was on its host":   {cleared, &kv.Contested{MAC: h2.MAC}, nil, proof{1, 0, switchAnswerTime}},
		"beside an earlier owner":        {cleared, stranger, []kv.Before{h3}, proof{2, 1, 20 * time.Second}},
		"not released":                   {cleared, stranger, []kv.Before{h2}, proof{1, 1, 15 * time.Second}},
		"no signals for a switch to see": {nil, stranger, nil, proof{0, 1, 0}},
		"no conflict":                    {cleared, nil, []kv.Before{h3}, proof{1, 0, 20 * time.Second}},
	} {
		t.Run(name, func(t *testing.T) {
			s := transferred
			s.stranger = test.stranger
			c := (&takeover{vip: newFakeVIP(nil).vip, succession: &s, clearance: test.clearance}).proofConfig(test.before)
			assert.Equal(t, test.want, proof{len(c.Owners), len(c.Strangers), c.Timeout})
		})
	}
}

func TestALateSuccessorCannotDateTheRelease(t *testing.T) {
	for late, known := range map[time.Duration]bool{0: true, 3 * readyTimeout: false} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeVIP(nil)
			f.ReleasedAt = time.Now()
			free, _ := (&takeover{vip: f.vip, succession: &transferred, began: time.Now().Add(-late)}).awaitFree(t.Context())
			assert.Equal(t, known, !free.gone.IsZero(), late)
		})
	}
}

// If the released frame arrives during the proof, only the other previous owners are still probed.
func TestReleasedDuringTheProof(t *testing.T) {
	both := transferred
	both.before = []kv.Before{h2, h3}
	for name, test := range map[string]struct {
		facts succession
		calls []string
	}{
		"nobody else":                   {transferred, []string{"prove 02:00:00:00:00:02 for 15s"}},
		"somebody else may answer, too": {both, []string{"prove 02:00:00:00:00:02,02:00:00:00:00:03 for 20s", "prove 02:00:00:00:00:03 for 20s"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeVIP(nil)
				f.ReleasedAt = time.Now().Add(readyTries*releasedTimeout + proofTime)
				f.OnProve = func(announcer.ProofConfig) error {
					time.Sleep(2 * proofTime)
					return nil
				}
				f.serve(t, test.facts, func(stop stopper) {
					synctest.Sleep(time.Second)
					assert.Equal(t, with(exchange, exchange, exchange, test.calls, "bind", "bound", "announce"), f.recorded())
					stop(stopped)
				})
			})
		})
	}
}

func TestAProofThatLacksAWitnessAsksANewOne(t *testing.T) {
	for name, before := range map[string]map[string][2]string{
		"a member joins": nil,
		"a member gets another address": {"p/.members/h3": {
			`{"node":"h3","session":"s3","links":[{"interface":"eth0","macs":["02:00:00:00:00:33"],"addrs":["10.0.0.34/24"]}]}`, "s3",
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeVIP(nil)
				onMembersSegment(f)
				members := f.keys
				f.keys = fixture.KeysWith(before)
				var witnesses []int
				f.OnProve = func(c announcer.ProofConfig) error {
					witnesses = append(witnesses, len(c.Witnesses.Others))
					if len(witnesses) == 1 {
						f.keys = members
						c.Waiting(announcer.WaitsForWitness)
						reads := f.keyReads.Load()
						time.Sleep(time.Second)
						assert.Equal(t, reads, f.keyReads.Load(), "a proof must cost nothing between its rounds")
						c.Waiting(announcer.WaitsForWitness)
					}
					return nil
				}
				f.serve(t, crashed, func(stop stopper) {
					synctest.Sleep(2 * time.Second)
					assert.Equal(t, []int{len(before), 1}, witnesses)
					assert.Contains(t, f.recorded(), "bind")
					stop(stopped)
				})
			})
		})
	}
}

func TestStrictTakeoverWaitsForTheTTL(t *testing.T) {
	for name, test := range map[string]struct {
		facts succession
		wait  time.Duration
		calls []string
	}{
		"of the previous owner": {crashed, 15 * time.Second, []string{"prove 02:00:00:00:00:02 for 15s"}},
		// The own session TTL is longer than 30 s.
		"unknown": {unknown, 40 * time.Second, []string{"prove  for 40s"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeVIP(func(c *config.VIP) { c.Takeover = config.TakeoverStrict })
				f.serve(t, test.facts, func(stop stopper) {
					synctest.Sleep(test.wait - time.Millisecond)
					assert.Empty(t, f.recorded(), "a probe before that would prove nothing")
					synctest.Sleep(time.Millisecond)
					assert.Equal(t, with(test.calls, "bind", "bound", "announce"), f.recorded())
					stop(stopped)
				})
			})
		})
	}
}

// An address that was released long ago is probed before the bind. A slow clock at the previous owner has the same effect.
// Neither case waits for a TTL.
func TestTakeoverOfAVacantAddress(t *testing.T) {
	for _, mode := range []config.Takeover{config.TakeoverProbe, config.TakeoverStrict} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeVIP(func(c *config.VIP) { c.Takeover = mode })
			facts := free
			facts.vacant = true
			f.serve(t, facts, stopAtOnce)
			assert.Equal(t, with("prove  for 40s", bindsAndReleases), f.recorded(), mode)
		})
	}
}

// A released frame that comes late ends the wait of a strict takeover.
func TestStrictTakeoverHearsReleased(t *testing.T) {
	both := transferred
	both.before = []kv.Before{h2, h3}
	for name, test := range map[string]struct {
		facts succession
		bound time.Duration
	}{
		"nobody else":          {transferred, 5 * time.Second},
		"somebody else before": {both, 20 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeVIP(func(c *config.VIP) { c.Takeover = config.TakeoverStrict })
				f.ReleasedAt = time.Now().Add(5 * time.Second)
				f.serve(t, test.facts, func(stop stopper) {
					synctest.Sleep(test.bound - time.Millisecond)
					assert.NotContains(t, f.recorded(), "bind")
					synctest.Sleep(time.Millisecond)
					assert.Contains(t, f.recorded(), "bind")
					stop(stopped)
				})
			})
		})
	}
}

func TestTakeoverFindsAStranger(t *testing.T) {
	// Like the real wire, the fake ends the proof at once if the ProofConfig names the stranger.
	answers := func(mac net.HardwareAddr, d time.Duration) func(announcer.ProofConfig) error {
		return func(c announcer.ProofConfig) error {
			stranger := slices.ContainsFunc(c.Strangers, func(s net.HardwareAddr) bool { return s.String() == mac.String() })
			switch {
			case stranger:
				return &announcer.InUseError{MAC: mac}
			case c.Timeout < d:
				time.Sleep(c.Timeout)
				return &announcer.InUseError{MAC: mac}
			}
			time.Sleep(d)
			return nil
		}
	}
	known := &kv.Contested{MAC: strangerMAC.String(), Tries: 3}
	mac2, _ := net.ParseMAC("02:00:00:00:00:02")
	for name, test := range map[string]struct {
		facts  succession
		answer func(announcer.ProofConfig) error
		after  time.Duration
		tries  int // of the outcome; 0: the address is bound
	}{
		"that answers beyond the TTL":           {crashed, answers(strangerMAC, time.Hour), 15 * time.Second, 1},
		"that is known":                         {succession{stranger: known, before: crashed.before}, answers(strangerMAC, time.Hour), 0, 4},
		"that is known, nobody before":          {succession{stranger: known}, answers(strangerMAC, time.Hour), 0, 4},
		"another than the known, nobody before": {succession{stranger: known}, answers(mac2, time.Hour), 0, 4},
		"that was known and is gone":            {succession{stranger: known}, nil, 0, 0},
		"none: the previous owner's kernel":     {succession{stranger: known, before: crashed.before}, answers(mac2, time.Second), time.Second, 0},
		"none: the previous owner was the stranger": {
			succession{stranger: &kv.Contested{MAC: mac2.String()}, before: crashed.before}, answers(mac2, time.Second), time.Second, 0,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeVIP(nil)
				f.OnProve = test.answer
				o := f.serve(t, test.facts, func(stop stopper) {
					synctest.Sleep(test.after)
					if test.tries == 0 {
						assert.Contains(t, f.recorded(), "bind")
						stop(stopped)
					}
				})
				if test.tries == 0 {
					assert.Equal(t, holdEnded, o.how)
					return
				}
				assert.NotContains(t, f.recorded(), "bind")
				assert.Equal(t, contested, o.how)
				require.ErrorIs(t, o.err, ErrConflict)
				assert.Equal(t, test.tries, o.result().Contested.Tries)
				assert.False(t, o.result().Unclean)
				assert.Contains(t, f.log.String(), "address contested")
			})
		})
	}
}

// A node that cannot send frames must not take the lock again and again.
func TestFramesThatCannotBeSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		f.OnProve = func(announcer.ProofConfig) error { return fmt.Errorf("%w: filtered", announcer.ErrNotSent) }
		for _, backOff := range []time.Duration{1, 2, 4, 8, 16, 32, 60, 60} {
			o := f.serve(t, crashed, endsByItself)
			assert.Equal(t, unable, o.how)
			require.NoError(t, f.vip.exit(lease.End{Kind: lease.SteppedDown, Reason: o.err}, o))
			require.ErrorIs(t, f.contender.last().Ineligible, announcer.ErrNotSent)
			require.Equal(t, kv.BacksOff, kv.MeaningOf(f.contender.last().Ineligible).Kind)
			time.Sleep(backOff*time.Second - 1)
			require.Error(t, f.contender.last().Ineligible, backOff)
			synctest.Sleep(time.Nanosecond)
			require.NoError(t, f.contender.last().Ineligible, backOff)
		}
		f.OnProve = nil
		f.serve(t, crashed, func(stop stopper) {
			time.Sleep(time.Minute)
			stop(stopped)
		})
		f.OnProve = func(announcer.ProofConfig) error { return announcer.ErrNotSent }
		f.serve(t, crashed, endsByItself)
		synctest.Sleep(time.Second)
		require.NoError(t, f.contender.last().Ineligible, "a minute of service resets the back-off")
	})
}

// If the link goes down while the lock is acquired, the takeover waits for the link until the debounce time ends.
func TestTakeoverWaitsForTheLink(t *testing.T) {
	for name, test := range map[string]struct {
		down time.Duration
		want how
	}{
		"a short loss":  {link.CarrierDebounce - 1, holdEnded},
		"a longer loss": {link.CarrierDebounce, linkDown},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeVIP(nil)
				f.vip.Link().Update(netif.LinkChanged{Index: 7, HardwareAddr: ownMAC})
				o := f.serve(t, free, func(stop stopper) {
					assert.Empty(t, f.recorded())
					time.Sleep(test.down)
					if ended, _ := f.vip.Link().Debounce(); ended {
						return
					}
					f.vip.Link().Update(netif.LinkChanged{Index: 7, Up: true, HardwareAddr: ownMAC})
					synctest.Wait()
					assert.Contains(t, f.recorded(), "bind")
					stop(stopped)
				})
				assert.Equal(t, test.want, o.how)
			})
		})
	}
}

// The loss of the link ends a takeover, whatever it is waiting for.
func TestTakeoverEndsWithTheLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(func(c *config.VIP) { c.Takeover = config.TakeoverStrict })
		o := f.serve(t, crashed, func(stopper) {
			f.vip.Link().Update(netif.LinkChanged{Index: 7, HardwareAddr: ownMAC})
			time.Sleep(link.CarrierDebounce)
			f.vip.Link().Debounce()
		})
		assert.Equal(t, linkDown, o.how)
		assert.NotContains(t, f.recorded(), "bind")
	})
}

func TestALockThatIsLostUnseenDuringTheProof(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		f.OnProve = func(announcer.ProofConfig) error {
			f.blind.Store(true)
			f.lost.Store(true)
			return nil
		}
		assert.Equal(t, holdEnded, f.serve(t, crashed, stopAtOnce).how)
		assert.Equal(t, []string{"prove 02:00:00:00:00:02 for 15s", "confirm"}, f.recorded())
	})
}

// The watch hangs without an error, and the lock's next holder waits for the same kernel.
func TestAProbeOfAnotherHostDelaysTheBindUntilConsulAnswers(t *testing.T) {
	for name, test := range map[string]struct {
		probed, lost bool
		after        []string // the proof
	}{
		"no probe":         {after: bindsAndReleases},
		"the lock is lost": {probed: true, lost: true, after: []string{"confirm"}},
		"the lock is held": {probed: true, after: append([]string{"confirm"}, bindsAndReleases...)},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeVIP(nil)
				f.OnProve = func(announcer.ProofConfig) error {
					if test.probed {
						f.ProbedAt = time.Now()
					}
					f.lost.Store(test.lost)
					return nil
				}
				f.serve(t, crashed, stopAtOnce)
				assert.Equal(t, test.after, f.recorded()[1:])
			})
		})
	}
}

func TestEndlessProbesDoNotPreventTheBind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		f.ProbedAt = time.Now()
		f.onConfirm = func() {
			time.Sleep(time.Millisecond)
			f.ProbedAt = time.Now()
		}
		f.serve(t, free, func(stop stopper) {
			time.Sleep(time.Second)
			stop(stopped)
		})
		assert.Equal(t, append([]string{"confirm", "confirm", "confirm"}, bindsAndReleases...), f.recorded())
	})
}

func TestTakeoverTellsOfASilentPreviousOwner(t *testing.T) {
	for name, test := range map[string]struct {
		takeover config.Takeover
		by       announcer.ProofBy
		silent   []kv.Before
	}{
		"silent":             {config.TakeoverProbe, announcer.ProvedByWitness, []kv.Before{h2}},
		"it has answered":    {config.TakeoverProbe, announcer.ProvedByAnswer, nil},
		"its TTL has passed": {config.TakeoverStrict, announcer.ProvedByWitness, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeVIP(func(v *config.VIP) { v.Takeover = test.takeover })
				f.Proof = announcer.Proof{By: test.by}
				f.serve(t, crashed, func(stop stopper) {
					time.Sleep(16 * time.Second)
					stop(stopped)
				})
				assert.Contains(t, f.recorded(), "bound")
				assert.Equal(t, test.silent, f.toldSilent)
			})
		})
	}
}

func TestTheUnknownOwnerIsRuledOutOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, both := newFakeVIP(nil), crashed
		f.Proof.By, both.before = announcer.ProvedByWitness, []kv.Before{h2, {}}
		f.serve(t, both, func(stop stopper) {
			time.Sleep(time.Second)
			stop(stopped)
		})
		assert.Equal(t, []kv.Before{h2}, f.toldSilent)
	})
}

// h2 hands over what it has got from h3, which was only silent.
func TestHandoverAfterASilentOwner(t *testing.T) {
	facts := transferred
	facts.previous.Silent = []kv.Before{h3}
	const looks, asksH3 = "await released", "prove 02:00:00:00:00:03 for 20s"

	t.Run("in time: nobody is asked, and its claim is no conflict", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeVIP(nil)
			f.ReleasedAt = time.Now().Add(time.Millisecond)
			o := f.serve(t, facts, func(stop stopper) {
				time.Sleep(100 * time.Millisecond)
				assert.Equal(t, with(looks, exchange, "bind", "bound", "announce"), f.recorded())
				f.Claimed <- announcer.Claim{MAC: peer.InterfaceMAC(h3.Owner), Received: time.Now()}
				synctest.Wait()
				stop(stopped)
			})
			assert.Equal(t, holdEnded, o.how)
			assert.Contains(t, f.recorded(), "announce again")
			assert.Equal(t, facts.previous.Silent, f.toldSilent)
			assert.Greater(t, f.silentFor, binding.LongestLifetime(f.vip.Config().DeadMan))
			assert.LessOrEqual(t, f.silentFor, 9*time.Second)
		})
	})
	t.Run("released before ready", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeVIP(nil)
			f.ReleasedAt = time.Now().Add(-time.Second)
			f.serve(t, facts, stopAtOnce)
			assert.Equal(t, with(looks, asksH3, bindsAndReleases), f.recorded())
		})
	})
	t.Run("unbound before the transfer", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f, ended := newFakeVIP(nil), succession{previous: facts.previous}
			ended.previous.At = new(time.Now())
			f.serve(t, ended, stopAtOnce)
			assert.Equal(t, with(asksH3, bindsAndReleases), f.recorded())
		})
	})
}

func TestAnotherProgramEndsAProof(t *testing.T) {
	const program = "it is already bound to eth0 by another program"
	for name, tt := range map[string]struct {
		reason, answers string
		rate            int
		ends            bool
	}{
		"the program answers":        {program, "02:00:00:00:00:33", 0, true},
		"by a virtual MAC":           {program, "00:00:5e:00:01:3d", 0, true},
		"under the cap":              {program, "02:00:00:00:00:33", 15, false},
		"the previous owner answers": {program, "02:00:00:00:00:02", 0, false},
		"no program is known":        {"the link is down", "02:00:00:00:00:33", 0, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeVIP(nil, func(e *Env) { e.MaxARPRate = tt.rate })
			f.keys = fixture.KeysWith(map[string][2]string{"p/.members/h3": {
				`{"node":"h3","session":"s3","ineligible":{"` + tt.reason + `":["` + f.vip.state.vip + `"]},"links":[{"macs":["02:00:00:00:00:33"]}]}`, "s3",
			}})
			mac, _ := net.ParseMAC(tt.answers)
			f.Claimed = make(chan announcer.Claim, 1)
			f.Claimed <- announcer.Claim{MAC: mac}
			p := programWatch{segment: &f.vip.segment, before: crashed.before}
			defer p.close()
			assert.Equal(t, tt.ends, p.check(announcer.WaitsForRelease) != nil, name)
		})
	}
}
