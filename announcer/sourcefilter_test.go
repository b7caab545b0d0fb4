package announcer

import (
	"context"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// behindFilter runs a test behind a source filter, which is off at first.
func behindFilter(t *testing.T, test func(t *testing.T, s *scene, filters *atomic.Bool)) {
	inBubble(t, Options{Source: func(netip.Addr) netip.Addr { return source }}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		s, filters := arrange(t, w, sock), new(atomic.Bool)
		sock.drop(func(f sentFrame) bool { return filters.Load() && f.SenderIP.IsUnspecified() })
		test(t, s, filters)
	})
}

// copies counts the frames that have asked for the floating address from this host's own.
func (f *fakeSocket) copies() (n int) {
	for _, sent := range f.frames() {
		if sent.SenderIP == source && sent.TargetIP == vip {
			n++
		}
	}
	return n
}

func TestTrySourceFilter(t *testing.T) {
	behindFilter(t, func(t *testing.T, s *scene, filters *atomic.Bool) {
		s.peer.delay = minRound / 10
		for _, step := range []struct {
			name           string
			filters, dead  bool
			frames, copies int
		}{
			{"no result yet", false, true, 1, 1},
			{"no filter", false, false, 2, 0},
			{"silence finds none", true, true, 1, 0},
			{"a filter is added", true, false, 1 + 2*filterMisses, 1},
			{"it is still there", true, false, 3, 1},
			{"silence ends none", false, true, 1, 1},
			{"it is removed", false, false, 2, 0},
		} {
			time.Sleep(time.Minute)
			s.sock.forget()
			filters.Store(step.filters)
			s.peer.die(step.dead)
			require.Equal(t, !step.dead, s.wire.TrySourceFilter(t.Context(), []Host{peerHost}), step.name)
			require.Len(t, s.sock.frames(), step.frames, step.name)
			require.NoError(t, s.wire.SendReleased(t.Context(), vip, thirdMAC, Nonce{1}))
			require.Equal(t, step.copies, s.sock.copies(), step.name)
		}
	})
}

// Each caller sends its next test while the other one still waits for an answer.
func TestOverlappingTestsFindASourceFilter(t *testing.T) {
	behindFilter(t, func(t *testing.T, s *scene, filters *atomic.Bool) {
		const delay = 100 * time.Millisecond
		filters.Store(true)
		s.peer.delay = delay
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var callers sync.WaitGroup
		for range 2 {
			callers.Go(func() { s.wire.TrySourceFilter(ctx, []Host{peerHost}) })
			time.Sleep(delay * 5 / 2)
		}
		callers.Wait()
		require.NoError(t, ctx.Err())
		require.True(t, s.wire.sender.filter.drops())
	})
}

func TestNoCopiesWithoutAHostToTest(t *testing.T) {
	behindFilter(t, func(t *testing.T, s *scene, _ *atomic.Bool) {
		s.wire.TrySourceFilter(t.Context(), nil)
		require.False(t, s.wire.Copies(vip))
	})
}

func TestLostProbesAreNoSourceFilter(t *testing.T) {
	behindFilter(t, func(t *testing.T, s *scene, _ *atomic.Bool) {
		s.wire.TrySourceFilter(t.Context(), []Host{peerHost})
		s.peer.loss = 0.05
		for range 1000 {
			time.Sleep(maxAnswer)
			s.wire.TrySourceFilter(t.Context(), []Host{peerHost})
			require.False(t, s.wire.Copies(vip))
		}
	})
}

// Another member's answer must not vouch for the owner: the filter may be newer, or between two hypervisors.
func TestAProofTestsAnOwnerBeforeItTrustsItsRelease(t *testing.T) {
	const bound = 2 * time.Second
	for _, filtered := range []bool{false, true} {
		for _, delay := range []time.Duration{0, 100 * time.Millisecond} {
			behindFilter(t, func(t *testing.T, s *scene, filters *atomic.Bool) {
				require.True(t, s.wire.TrySourceFilter(t.Context(), []Host{thirdHost}))
				filters.Store(filtered)
				s.peer.delay = delay
				s.peer.set(vip, true)
				s.after(bound, func() { s.peer.set(vip, false) })
				c := peerConfig()
				c.Timeout = time.Minute
				proof, err := s.wire.Prove(t.Context(), c)
				require.NoError(t, err)
				require.Equal(t, ProvedByAnswer, proof.By)
				require.Greater(t, proof.Took, bound)
				require.Equal(t, filtered, s.sock.copies() > 0)
			})
		}
	}
}

func TestWhoHasBehindASourceFilter(t *testing.T) {
	behindFilter(t, func(t *testing.T, s *scene, filters *atomic.Bool) {
		ask := func() []Answer {
			s.wire.TrySourceFilter(t.Context(), []Host{gatewayHost})
			found, err := s.wire.WhoHas(t.Context(), Query{Addr: vip, Source: source, Tries: 1, Window: answerWindow})
			require.NoError(t, err)
			return found
		}
		require.Empty(t, ask())
		require.Zero(t, s.sock.copies(), "a proxy would have answered")
		filters.Store(true)
		s.peer.set(vip, true)
		require.Equal(t, []Answer{{MAC: peerMAC, Direct: true}}, ask())
	})
}
