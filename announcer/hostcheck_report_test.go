package announcer

import (
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// Package heartbeat tests the rules. Each test here fails if the check tells its judge one fact wrongly.

// survives checks the peer without pings until it is established, and expects no verdict during an event.
func (s *scene) survives(t *testing.T, c HostCheckConfig, event func()) {
	t.Helper()
	told, stop := s.check(t, c)
	intervals(2 * checkMisses)
	assert.Len(t, told.all(), 1)
	event()
	told.ends(t, stop)
}

// slowDown gives the peer a round trip that the Wire has measured.
func (s *scene) slowDown(roundTrip time.Duration) {
	s.sock.mu.Lock()
	s.peer.delay = roundTrip
	s.sock.mu.Unlock()
	n := s.wire.neighbors.of(peerHost, source)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.stopwatch.roundTrip = roundTrip
}

func TestAnUnsentRequestIsNoMiss(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		s, c := arrange(t, w, sock), checkConfig()
		c.AllMissed = new(atomic.Uint64)
		s.survives(t, c, func() {
			sock.refuse(peerMAC)
			intervals(3 * checkMisses)
		})
		assert.Zero(t, c.AllMissed.Load())
	})
}

func TestAPingBesideAnUnsentRequestDecidesNothing(t *testing.T) {
	inPingScene(t, func(t *testing.T, s pingScene) {
		told, stop := s.watch(t, nil)
		s.pings.filter(s.peer, dropAll)
		s.sock.refuse(peerMAC)
		intervals(3 * checkMisses)
		told.ends(t, stop)
	})
}

// The reader finishes a frame of the host just as the check looks for a backlog.
func TestAFrameJustBeforeTheVerdictCounts(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		s, c := arrange(t, w, sock), checkConfig()
		c.Missed = new(atomic.Int64)
		var lastInterval atomic.Bool
		c.Fallback = func() Fallback { // the check calls it at the start of an interval
			lastInterval.Store(c.Missed.Load() == checkMisses-1)
			return Fallback{}
		}
		s.survives(t, c, func() {
			s.peer.die(true)
			sock.setIdle(func() bool {
				if lastInterval.Swap(false) {
					w.receiver.heard.add(peerMAC, time.Now())
				}
				return true
			})
			intervals(3 * checkMisses)
		})
	})
}

func TestAFloodOfMACsHidesNoAnswer(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		s, c := arrange(t, w, sock), checkConfig()
		var flooded atomic.Bool
		c.Others = func() []*Wire { // the check calls it before each look for frames
			for i := 0; i < maxHeard && flooded.Load(); i++ {
				w.receiver.heard.add(net.HardwareAddr{0x02, 1, 0, 0, byte(i >> 8), byte(i)}, time.Now())
			}
			return nil
		}
		s.survives(t, c, func() {
			flooded.Store(true)
			intervals(2 * checkMisses)
		})
	})
}

func TestABacklogOnTheFallbacksWireWithholdsTheVerdict(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		s, c, behind := arrange(t, w, sock), checkConfig(), newFakeSocket()
		behind.setBacklogged(true)
		other, ended := New(behind, ourMAC, IPv4, Options{}), make(chan error, 1)
		go func() { ended <- other.Run(t.Context()) }()
		c.Fallback = func() Fallback { return Fallback{Wire: other, Addr: vip, Source: source} }
		s.survives(t, c, func() {
			s.peer.die(true)
			intervals(3 * checkMisses)
		})
		assert.NoError(t, behind.Close())
		assert.ErrorIs(t, <-ended, ErrClosed)
	})
}

func TestASlowHostGetsItsRoundTrip(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		s := arrange(t, w, sock)
		s.survives(t, checkConfig(), func() {
			s.slowDown(2 * checkMisses * checkInterval)
			intervals(3 * checkMisses)
		})
	})
}

// The host has lost its own address, and the caller learns of a fallback only just before the last miss.
func TestALateFallbackGetsARoundTripToo(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		s, c := arrange(t, w, sock), checkConfig()
		c.Missed = new(atomic.Int64)
		c.Fallback = func() Fallback {
			if c.Missed.Load() < checkMisses-1 {
				return Fallback{}
			}
			return Fallback{Addr: vip, Source: source}
		}
		s.survives(t, c, func() {
			s.peer.set(vip, true)
			s.peer.set(peerAddr, false)
			s.slowDown(4 * checkInterval)
			intervals(2 * checkMisses)
		})
	})
}

// Under a cap, a member that drops pings is not asked regularly. It may have fallen silent together with the host.
func TestACappedCheckPresumesThatAMemberWasUp(t *testing.T) {
	inCappedScene(t, threeHosts, func(t *testing.T, s pingScene) {
		s.pings.filter(s.third, dropAll)
		told, stop := s.watch(t, nil)
		s.peer.die(true)
		s.third.die(true)
		time.Sleep(5 * time.Second)
		told.ends(t, stop)
		assert.Equal(t, 1, s.log.count("all other members fell silent at once"))
	})
}
