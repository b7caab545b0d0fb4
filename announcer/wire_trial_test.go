package announcer

import (
	"bytes"
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var trialOfPeer = Trial{Addr: vip, Owner: peerHost, Source: source, Pause: 500 * time.Millisecond}

// drop makes the switch drop some of the frames that the socket sends.
func (f *fakeSocket) drop(drops func(sentFrame) bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	deliver := f.onSend
	f.onSend = func(sent sentFrame) {
		if !drops(sent) {
			deliver(sent)
		}
	}
}

func TestTryProbes(t *testing.T) {
	isBroadcast := func(f sentFrame) bool { return bytes.Equal(f.to, broadcast) }
	for name, test := range map[string]struct {
		drops  func(sentFrame) bool
		pings  pingRule
		want   Passages
		frames int
	}{
		"healthy":    {func(sentFrame) bool { return false }, nil, Passages{PassageOpen, PassageOpen}, 2 * trialAnswers},
		"broadcasts": {isBroadcast, nil, Passages{PassageOpen, PassageDropped}, trialAnswers + trialMisses},
		"unicasts":   {func(f sentFrame) bool { return !isBroadcast(f) }, nil, Passages{PassageDropped, PassageOpen}, trialAnswers + trialMisses},
		"both":       {func(sentFrame) bool { return true }, nil, Passages{PassageDropped, PassageDropped}, 2 * trialMisses},
		"and pings":  {func(sentFrame) bool { return true }, dropVIP, Passages{}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			inPingScene(t, func(t *testing.T, s pingScene) {
				s.peer.set(vip, true)
				s.sock.drop(test.drops)
				s.pings.filter(s.peer, test.pings)
				got, err := s.wire.TryProbes(t.Context(), trialOfPeer)
				require.NoError(t, err)
				require.Equal(t, test.want, got)
				require.Len(t, s.sock.frames(), test.frames)
			})
		})
	}
}

// An owner's own requests and announcements are claims too.
func TestTryProbesCountsOnlyAnswers(t *testing.T) {
	inPingScene(t, func(t *testing.T, s pingScene) {
		s.peer.set(vip, true)
		s.sock.drop(func(sentFrame) bool {
			go s.sock.announce(vip, peerMAC)
			return true
		})
		got, err := s.wire.TryProbes(t.Context(), trialOfPeer)
		require.NoError(t, err)
		require.Equal(t, Passages{PassageDropped, PassageDropped}, got)
	})
}

// The answer to another process's probe looks like one to the trial's.
func TestTryProbesIgnoresSingleAnswers(t *testing.T) {
	inPingScene(t, func(t *testing.T, s pingScene) {
		s.peer.set(vip, true)
		sent := 0
		s.sock.drop(func(sentFrame) bool {
			sent++
			return sent%5 != 0
		})
		got, err := s.wire.TryProbes(t.Context(), trialOfPeer)
		require.NoError(t, err)
		require.Equal(t, Passages{PassageDropped, PassageDropped}, got)
	})
}

func TestTryProbesOfAnOwnerThatLeaves(t *testing.T) {
	for after := time.Millisecond; after < time.Second; after += trialWindow {
		inPingScene(t, func(t *testing.T, s pingScene) {
			s.peer.set(vip, true)
			defer time.AfterFunc(after, func() { s.peer.set(vip, false) }).Stop()
			got, err := s.wire.TryProbes(t.Context(), trialOfPeer)
			require.NoError(t, err)
			require.NotContains(t, []Passage{got.Unicast, got.Broadcast}, PassageDropped, "it left after %s", after)
		})
	}
}

func TestTryProbesUnderLoss(t *testing.T) {
	for _, loss := range []float64{0.05, 0.15, 0.3, 0.6} {
		inPingScene(t, func(t *testing.T, s pingScene) {
			s.peer.set(vip, true)
			s.peer.loseARP(loss)
			random := rand.New(rand.NewPCG(3, 4))
			s.pings.filter(s.peer, func(netip.Addr, bool) bool { return min(random.Float64(), random.Float64()) >= loss })
			for range 200 {
				got, err := s.wire.TryProbes(t.Context(), trialOfPeer)
				require.NoError(t, err)
				require.NotContains(t, []Passage{got.Unicast, got.Broadcast}, PassageDropped, "with a loss of %v", loss)
			}
		})
	}
}

func TestTryProbesSparesTheBudget(t *testing.T) {
	inCappedScene(t, threeHosts, func(t *testing.T, s pingScene) {
		s.peer.set(vip, true)
		s.sock.drop(func(sentFrame) bool { return true })
		got, err := s.wire.TryProbes(t.Context(), trialOfPeer)
		require.NoError(t, err)
		require.Equal(t, Passages{PassageDropped, PassageDropped}, got)
		frames := s.sock.frames()
		for i := 1; i < len(frames); i++ {
			require.GreaterOrEqual(t, frames[i].at.Sub(frames[i-1].at), cappedTrialPause)
		}
	})
}
