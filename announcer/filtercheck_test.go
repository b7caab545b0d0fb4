package announcer

import (
	"bytes"
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/announcer/internal/frame"
)

var checkOfPeer = FilterCheck{Addr: vip, Owner: peerHost, Source: source, Pause: 500 * time.Millisecond}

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
		want   FilterResults
		frames int
	}{
		"healthy":    {func(sentFrame) bool { return false }, nil, FilterResults{FilterOpen, FilterOpen}, 2 * filterCheckAnswers},
		"broadcasts": {isBroadcast, nil, FilterResults{FilterOpen, FilterDropped}, filterCheckAnswers + filterCheckMisses},
		"unicasts":   {func(f sentFrame) bool { return !isBroadcast(f) }, nil, FilterResults{FilterDropped, FilterOpen}, filterCheckAnswers + filterCheckMisses},
		"both":       {func(sentFrame) bool { return true }, nil, FilterResults{FilterDropped, FilterDropped}, 2 * filterCheckMisses},
		"and pings":  {func(sentFrame) bool { return true }, dropVIP, FilterResults{}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			inPingScene(t, func(t *testing.T, s pingScene) {
				s.peer.set(vip, true)
				s.sock.drop(test.drops)
				s.pings.filter(s.peer, test.pings)
				got, err := s.wire.TryProbes(t.Context(), checkOfPeer)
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
		got, err := s.wire.TryProbes(t.Context(), checkOfPeer)
		require.NoError(t, err)
		require.Equal(t, FilterResults{FilterDropped, FilterDropped}, got)
	})
}

// The answer to another process's probe looks like one to the filter check's.
func TestTryProbesIgnoresSingleAnswers(t *testing.T) {
	inPingScene(t, func(t *testing.T, s pingScene) {
		s.peer.set(vip, true)
		sent := 0
		s.sock.drop(func(sentFrame) bool {
			sent++
			return sent%5 != 0
		})
		got, err := s.wire.TryProbes(t.Context(), checkOfPeer)
		require.NoError(t, err)
		require.Equal(t, FilterResults{FilterDropped, FilterDropped}, got)
	})
}

func TestTryProbesOfAnOwnerThatLeaves(t *testing.T) {
	for after := time.Millisecond; after < time.Second; after += filterCheckWindow {
		inPingScene(t, func(t *testing.T, s pingScene) {
			s.peer.set(vip, true)
			defer time.AfterFunc(after, func() { s.peer.set(vip, false) }).Stop()
			got, err := s.wire.TryProbes(t.Context(), checkOfPeer)
			require.NoError(t, err)
			require.NotContains(t, []FilterResult{got.Unicast, got.Broadcast}, FilterDropped, "it left after %s", after)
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
				got, err := s.wire.TryProbes(t.Context(), checkOfPeer)
				require.NoError(t, err)
				require.NotContains(t, []FilterResult{got.Unicast, got.Broadcast}, FilterDropped, "with a loss of %v", loss)
			}
		})
	}
}

func TestTryProbesSparesTheBudget(t *testing.T) {
	inCappedScene(t, threeHosts, func(t *testing.T, s pingScene) {
		s.peer.set(vip, true)
		s.sock.drop(func(sentFrame) bool { return true })
		got, err := s.wire.TryProbes(t.Context(), checkOfPeer)
		require.NoError(t, err)
		require.Equal(t, FilterResults{FilterDropped, FilterDropped}, got)
		frames := s.sock.frames()
		for i := 1; i < len(frames); i++ {
			require.GreaterOrEqual(t, frames[i].at.Sub(frames[i-1].at), cappedFilterPause)
		}
	})
}

func TestTryAddress(t *testing.T) {
	for name, test := range map[string]struct {
		answers, dead, claimed bool
		pings                  pingRule
		delay                  time.Duration
		want                   FilterResult
		frames                 int
	}{
		"healthy":               {answers: true, want: FilterOpen, frames: 1},
		"no pings":              {answers: true, pings: dropAll, want: FilterOpen, frames: 1},
		"no pings, slow":        {answers: true, pings: dropAll, delay: 400 * time.Millisecond, want: FilterOpen, frames: 2},
		"no pings, too slow":    {answers: true, pings: dropAll, delay: 700 * time.Millisecond, want: FilterUnknown, frames: 2},
		"only pings":            {pings: answerAll, want: FilterOpen, frames: 2},
		"filtered":              {want: FilterDropped, frames: 2},
		"filtered, slow":        {delay: 400 * time.Millisecond, want: FilterDropped, frames: 2},
		"filtered, no pings":    {pings: dropAll, want: FilterDropped, frames: 2},
		"dead":                  {dead: true, want: FilterUnknown, frames: 2},
		"waiting for a station": {claimed: true, want: FilterUnknown, frames: 2},
	} {
		t.Run(name, func(t *testing.T) {
			inPingScene(t, func(t *testing.T, s pingScene) {
				s.peer.delay = test.delay
				s.peer.set(vip, test.answers)
				s.peer.die(test.dead)
				s.pings.filter(s.peer, test.pings)
				if test.claimed {
					time.AfterFunc(time.Millisecond, func() { s.sock.announce(vip, thirdMAC) })
				}
				got, err := s.wire.TryAddress(t.Context(), checkOfPeer)
				require.NoError(t, err)
				require.Equal(t, test.want, got)
				require.Len(t, s.sock.frames(), test.frames)
				time.Sleep(time.Second) // for the late answers
			})
		})
	}
}

// An agent that has just started on this host pings the gateway too, and its answers reach every socket.
func TestTimePingsBesideAnAgent(t *testing.T) {
	const slow = 1300 * time.Millisecond
	inPingScene(t, func(t *testing.T, s pingScene) {
		s.pings.holdBack(countedPings, slow)
		s.after(10*countPause, func() {
			answer := frame.Ping{Source: gatewayAddr, Destination: source, Reply: true}
			s.pings.in <- Inbound{From: gatewayMAC, Payload: answer.Encode(5), Received: time.Now()}
		})
		count, roundTrip, err := s.wire.TimePings(t.Context(), source, Host{Addr: gatewayAddr})
		require.NoError(t, err)
		require.Equal(t, slow, roundTrip)
		require.False(t, count.TooFew())
	})
}
