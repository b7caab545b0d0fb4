package failover

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// awaitClearance gives h2 the lock, which h1 had before. The result arrives on the channel.
func (r *rig) awaitClearance(handover bool) <-chan *Clearance {
	r.keys.Set(membersAnd(heldBy("h2")))
	r.with(func() { r.holdsLock = true })
	result := make(chan *Clearance, 1)
	go func() {
		previous := []announcer.Host{{MACs: []net.HardwareAddr{macOf(h1)}}}
		c := AwaitClearance(r.t.Context(), r.elector, Takeover{Previous: previous, Handover: handover, Waits: func() {}})
		result <- c
		if c != nil {
			<-r.t.Context().Done()
			c.Close()
		}
	}()
	synctest.Wait()
	return result
}

// awaitClearanceBeside is awaitClearance while h3 stands in, and answers the holder with a signal until it stops.
func (r *rig) awaitClearanceBeside(answer signal) <-chan *Clearance {
	r.set(func() { r.answering, r.reply = []byte{h3}, &answer })
	return r.awaitClearance(false)
}

// The previous owner still answers, but the takeover waits for that host itself.
func TestClearanceKeepsBiddersQuiet(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		began := time.Now()
		c := <-r.awaitClearance(false)
		require.NotNil(t, c)
		assert.Less(t, time.Since(began), holderProbes*holderSpacing+answerWindow)
		assert.GreaterOrEqual(t, len(r.signals(kindHolding)), holderProbes)
		synctest.Sleep(10 * sec)
		assert.True(t, c.Valid())
		sent := r.signals(kindHolding)
		for i := range sent[1:] {
			assert.LessOrEqual(t, sent[i+1].at.Sub(sent[i].at), holderInterval+answerWindow)
		}
		c.Close()
		assert.False(t, c.Valid())
	})
}

// The answers to further signals would keep the reader behind.
func TestClearanceWaitsForTheReader(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		r.set(func() { r.unreadUntil = time.Now().Add(2 * sec) })
		result := r.awaitClearance(false)
		synctest.Sleep(2*sec - ms)
		assert.Empty(t, result, "a stand-in's answer may be unread")
		assert.Len(t, r.signals(kindHolding), int(2*sec/waitingInterval)+1)
		assert.True(t, (<-result).Valid())
	})
}

func TestClearanceEnds(t *testing.T) {
	for name, tt := range map[string]struct {
		event  func(*rig)
		within time.Duration
	}{
		"Consul is lost":        {func(r *rig) { r.down.Set(true) }, 2*sec + holderInterval},
		"a member serves":       {func(r *rig) { r.hear(h3, signal{kind: kindServing}) }, holderInterval},
		"a member answers":      {func(r *rig) { r.set(func() { r.answering = []byte{h3} }) }, 2 * holderInterval},
		"the machine has slept": {func(r *rig) { r.with(func() { r.suspended = holderValid }) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			inRig(t, func(t *testing.T, r *rig) {
				c := <-r.awaitClearance(false)
				synctest.Sleep(sec / 2)
				require.True(t, c.Valid())
				tt.event(r)
				synctest.Sleep(tt.within)
				assert.False(t, c.Valid())
				synctest.Sleep(holderInterval)
				assert.Error(t, c.Context.Err())
			})
		})
	}
}

func TestABlockedTakeoverEndsTheSearch(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		r.keys.Set(membersAnd(heldBy("h2")))
		r.set(func() { r.holdsLock, r.answering = true, []byte{outsider} })
		blocks := func(c announcer.Claim) bool { return assert.Equal(t, macOf(outsider), c.MAC) }
		assert.Nil(t, AwaitClearance(t.Context(), r.elector, Takeover{Waits: func() {}, Blocks: blocks}))
		assert.Len(t, r.signals(kindHolding), 1)
	})
}

// The proof of release deals with a stranger.
func TestClearanceIgnoresAStranger(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		r.set(func() { r.answering = []byte{outsider} })
		assert.NotNil(t, <-r.awaitClearance(false))
	})
}

func TestClearanceWaitsForAStandIn(t *testing.T) {
	for name, tt := range map[string]struct {
		standIn signal
		waits   time.Duration
	}{
		"a fit one":               {signal{kind: kindServing, value: 1}, 15 * sec},
		"one that wants to leave": {signal{kind: kindServing, value: 1, unfit: true}, sec},
	} {
		t.Run(name, func(t *testing.T) {
			inRig(t, func(t *testing.T, r *rig) {
				result := r.awaitClearanceBeside(tt.standIn)
				synctest.Sleep(tt.waits)
				assert.Equal(t, "h3", r.seen().servedBy, "the lock should go to the stand-in")
				assert.Empty(t, r.signals(kindGiveWay))
				synctest.Sleep(2 * holderInterval)
				assert.NotEmpty(t, r.signals(kindGiveWay))
				assert.Empty(t, result)

				r.set(func() { r.answering, r.reply = nil, nil })
				r.hear(h3, signal{kind: kindStopped})
				synctest.Sleep(holderInterval / 2)
				require.Len(t, result, 1)
				assert.True(t, (<-result).Valid())
				assert.Empty(t, r.seen().servedBy)
			})
		})
	}
}

func TestNoClearanceWithoutConsul(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		result := r.awaitClearanceBeside(signal{kind: kindServing, value: 1})
		r.down.Set(true)
		assert.Nil(t, <-result)
		assert.Empty(t, r.signals(kindGiveWay))
	})
}

// A member that has just signalled may be slow to answer, so its silence must last longer.
func TestClearanceAfterAStandIn(t *testing.T) {
	for _, mode := range []bool{true, false} {
		inRig(t, func(t *testing.T, r *rig) {
			r.set(func() { r.answering, r.standing.Mode = nil, mode })
			r.hear(h3, signal{kind: kindServing, value: 1})
			require.NotNil(t, <-r.awaitClearance(false))
			assert.GreaterOrEqual(t, len(r.signals(kindHolding)), standInProbes, "this host has the mode: %t", mode)
		})
	}
}

// The elector may read the signal later than the clearance does.
func TestClearanceIsQuickAfterStopped(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		result := r.awaitClearanceBeside(signal{kind: kindServing, value: 1})
		synctest.Sleep(sec + holderInterval/2)
		r.with(func() { r.answering, r.reply, r.signalQueues = nil, nil, r.signalQueues[1:] })
		r.hear(h3, signal{kind: kindStopped})
		synctest.Sleep(holderProbes*holderSpacing + answerWindow)
		assert.Len(t, result, 1)
	})
}

// The stand-in may stop while the holder waits for that, or while it probes.
func TestClearanceIsQuickWheneverTheStandInStops(t *testing.T) {
	for after := ms / 2; after < holderInterval+5*ms; after += ms {
		inRig(t, func(t *testing.T, r *rig) {
			began := time.Now()
			result := r.awaitClearanceBeside(signal{kind: kindServing, unfit: true})
			synctest.Sleep(2*sec + after)
			r.with(func() { r.answering, r.reply = nil, nil })
			r.hear(h3, signal{kind: kindStopped})
			stopped := time.Now()
			(<-result).Recheck(began)
			assert.Less(t, time.Since(stopped), 2*answerWindow, "after %v", after)
		})
	}
}

func TestClearanceAsksAStandInSlowly(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		result := r.awaitClearanceBeside(signal{kind: kindServing, value: 1})
		synctest.Sleep(10 * sec)
		assert.Len(t, r.signals(kindHolding), 17, "one in 0.6 s")
		assert.Empty(t, result)
		r.set(func() { r.answering, r.reply = nil, nil })
		synctest.Sleep(sec)
		assert.Len(t, result, 1, "its host has died")
	})
}

// A keeper that has got the lock back and hands it over answers until the successor is ready.
func TestClearanceInAHandoverFromAKeeper(t *testing.T) {
	for handover, cleared := range map[bool]int{true: 1, false: 0} {
		inRig(t, func(t *testing.T, r *rig) {
			r.hear(h1, signal{kind: kindServing})
			result := r.awaitClearance(handover)
			synctest.Sleep(sec / 2)
			assert.Len(t, result, cleared)
		})
	}
}

// Only the kernel of a member answers, and so late that a proof would just count it.
func TestClearanceAwaitsLateAnswers(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		r.set(func() { r.answering, r.answerTakes = []byte{h3}, answerWindow-ms })
		result := r.awaitClearance(false)
		synctest.Sleep(sec)
		assert.Empty(t, result)
	})
}

func TestClearanceIsQuickBehindASwitchThatAnswers(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		r.set(func() { r.answering, r.remembered = nil, h3 })
		result := r.awaitClearance(false)
		synctest.Sleep(2 * answerWindow)
		assert.Len(t, result, 1)
	})
}

// The previous owner has no Consul, and its latest signals are lost. Its kernel still answers.
func TestClearanceRemembersTheOwnerThatItHasFound(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		r.hear(h1, signal{kind: kindServing})
		synctest.Sleep(2*interval - holderInterval/2)
		result := r.awaitClearance(false)
		synctest.Sleep(sec)
		assert.Empty(t, result)
	})
}

// The stand-in's agent was killed, and its kernel still answers. The next agent there has only a pool, so its first key lists no MAC.
// A host that answers for longer than the address's lifetime has another program, with which the proof deals.
func TestClearanceWaitsForAStandInWhoseKeyLosesItsMAC(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		r.set(func() { r.answering = []byte{h1, h3} })
		result := r.awaitClearance(false)
		synctest.Sleep(holderInterval)
		r.keys.Set(keysOf(heldBy("h2"), member(h1), member(h2), member(h3, func(m *kv.Member) { m.Links = nil })))
		synctest.Sleep(deadMan + interval)
		require.Empty(t, result, "cleared while the stand-in's kernel may have the address")

		synctest.Sleep(2 * interval)
		assert.Len(t, result, 1, "still waits after the address's lifetime")
	})
}
