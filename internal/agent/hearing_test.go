package agent

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
	"github.com/consul-vip/consul-vip/netif"
)

// A host that hears no witness for a while ranks behind the other members, and stays there for a while after it hears one
// again. For the addresses that it owns, it is fit again at once.
func TestHostThatHearsNoWitnessRanksLast(t *testing.T) {
	runFakeHost(t, fixture.Config(t, "", "10.0.0.1"), onSegment, func(h *fakeHost) {
		unfit := func() error {
			h.mu.Lock()
			defer h.mu.Unlock()
			return h.contenders["10.0.0.1"].lock.Unfit
		}
		hear := func(others bool) { h.deadEnd.Store(!others) }
		l := h.agent.links.All()[0]
		time.Sleep(time.Minute + hearingInterval/2) // between two looks
		require.NoError(t, unfit())
		hear(false)
		time.Sleep((deadEndAfter - 1) * hearingInterval)
		require.NoError(t, unfit(), "a moment is none")
		synctest.Sleep(2 * hearingInterval)
		require.ErrorIs(t, unfit(), link.ErrDeadEnd)
		require.NoError(t, l.Unfit(true), "the others may have died")
		time.Sleep(ownerAfter * hearingInterval)
		require.ErrorIs(t, l.Unfit(true), link.ErrDeadEnd)
		require.Len(t, h.logged("this host hears neither the gateway nor another member, others go first", "interface"), 1)

		before, _ := l.State()
		hear(true)
		synctest.Sleep(hearingInterval)
		assert.NoError(t, l.Unfit(true), "an owner stays")
		assert.ErrorIs(t, unfit(), link.ErrDeadEnd, "a standby does not take its address")
		synctest.Sleep(deadEndAfter * hearingInterval)
		require.NoError(t, unfit())
		after, _ := l.State()
		require.Equal(t, before.Renewed+1, after.Renewed, "its addresses are announced again")
	})
}

// Under max_arp_rate the requests of one round may wait for many seconds.
func TestHearingInSlowRounds(t *testing.T) {
	const round = 10 * time.Second
	capped := func(h *fakeHost) {
		onSegment(h)
		h.hearsIn = round - hearingInterval
		h.deadEnd.Store(true)
	}
	runFakeHost(t, fixture.Config(t, "", "10.0.0.1"), capped, func(h *fakeHost) {
		l := h.agent.links.All()[0]
		time.Sleep(deadEndAfter*round + hearingInterval)
		require.NoError(t, l.Unfit(true), "a standby gives up first")
		time.Sleep(2 * round)
		require.ErrorIs(t, l.Unfit(true), link.ErrDeadEnd)
	})
}

func TestHearingWaitsForASlowWitnessWithinItsInterval(t *testing.T) {
	slow := func(h *fakeHost) {
		onSegment(h)
		h.hearsIn = 800 * time.Millisecond
		h.deadEnd.Store(true)
	}
	runFakeHost(t, fixture.Config(t, "", "10.0.0.1"), slow, func(h *fakeHost) {
		time.Sleep((deadEndAfter + 1) * hearingInterval)
		require.ErrorIs(t, h.agent.links.All()[0].Unfit(false), link.ErrDeadEnd)
	})
}

// One family's witness has just answered, while the round waits for those of the other.
func TestHearingAfterASlowRoundWithAnAnswer(t *testing.T) {
	slow := func(h *fakeHost) {
		onSegment(h)
		h.hearsIn = 800 * time.Millisecond
	}
	runFakeHost(t, fixture.Config(t, "", "10.0.0.1"), slow, func(h *fakeHost) {
		time.Sleep(h.hearsIn + 100*time.Millisecond)
		h.deadEnd.Store(true)
		time.Sleep(deadEndAfter * hearingInterval)
		require.ErrorIs(t, h.agent.links.All()[0].Unfit(false), link.ErrDeadEnd)
	})
}

// Without a gateway, all other hosts may have died: an owner keeps its addresses.
func TestHearingWithoutAGateway(t *testing.T) {
	alone := func(h *fakeHost) {
		h.identity = map[int]netif.Identity{7: {Addrs: fixture.Prefixes("10.0.0.11/24")}}
		h.deadEnd.Store(true)
	}
	runFakeHost(t, fixture.Config(t, "", "10.0.0.1"), alone, func(h *fakeHost) {
		h.setKeys(fixture.OwnedBy(fixture.OwnerHost, "s2", 5), nil)
		time.Sleep(time.Hour)
		require.NoError(t, h.agent.links.All()[0].Unfit(true))
		require.ErrorIs(t, h.agent.links.All()[0].Unfit(false), link.ErrDeadEnd)
	})
}

// Without any witness, a silent link does not count as broken.
func TestHearingWithoutWitnesses(t *testing.T) {
	runFakeHost(t, fixture.Config(t, "", "10.0.0.1"), nil, func(h *fakeHost) {
		h.deadEnd.Store(true)
		time.Sleep(time.Minute)
		require.NoError(t, h.agent.links.All()[0].Unfit(true))
	})
}

// The timing that package link promises.
const (
	hearingInterval = time.Second
	deadEndAfter    = 3
	ownerAfter      = 12
)
