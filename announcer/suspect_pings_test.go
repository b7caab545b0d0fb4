package announcer

import (
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/announcer/internal/pace"
)

// awaitRelease proves the release of an address that the peer has for so long, and returns how late that is.
func (s pingScene) awaitRelease(t *testing.T, keeps time.Duration) (Proof, time.Duration) {
	t.Helper()
	s.peer.set(vip, true)
	s.after(keeps, func() { s.peer.set(vip, false) })
	c := peerConfig()
	c.Timeout = time.Minute
	proof := s.prove(t, c)
	require.GreaterOrEqual(t, proof.Took, keeps, "a false proof")
	return proof, proof.Took - keeps
}

func TestProveWaitsByPing(t *testing.T) {
	inPingScene(t, func(t *testing.T, s pingScene) {
		proof, late := s.awaitRelease(t, 3200*time.Millisecond+300*time.Microsecond)
		require.Equal(t, ProvedByAnswer, proof.By)
		require.Less(t, late, 6*time.Millisecond)
		require.Len(t, s.sock.sentTo(peerMAC, peerAddr), 1+4)
		require.Len(t, s.sock.sentTo(peerMAC, vip), 1+7+4, "one until a ping is answered, two a second, and the rounds of the proof")
		require.Zero(t, s.warnings())
	})
}

func TestProveWhereICMPIsFiltered(t *testing.T) {
	for name, rule := range map[string]func() pingRule{
		"dropped":                 func() pingRule { return dropAll },
		"dropped for the address": func() pingRule { return dropVIP },
		"limited":                 limitTo5,
	} {
		t.Run(name, func(t *testing.T) {
			inPingScene(t, func(t *testing.T, s pingScene) {
				s.wire.knowNoLoss(peerMAC)
				s.pings.filter(s.peer, rule())
				_, late := s.awaitRelease(t, 3*time.Second+300*time.Microsecond)
				require.Less(t, late, 11*time.Millisecond)
				require.Len(t, s.sock.sentTo(peerMAC, peerAddr), 1+maxFalseAlarms+9, "the loss of pings says nothing about these rounds")
				require.Less(t, s.pings.count(vip), 40)
				require.Equal(t, 1, s.warnings())
			})
		})
	}
}

func TestProveDoesNotLogLatePingsAsDropped(t *testing.T) {
	inPingScene(t, func(t *testing.T, s pingScene) {
		s.pings.holdBack(40, 100*time.Millisecond)
		s.awaitRelease(t, 3*time.Second)
		require.Zero(t, s.warnings())
	})
}

// NAT or IPVS answer pings for an address that the kernel does not have.
func TestARPOverrulesPings(t *testing.T) {
	inPingScene(t, func(t *testing.T, s pingScene) {
		s.pings.filter(s.peer, answerAll)
		proof, late := s.awaitRelease(t, 1200*time.Millisecond)
		require.Equal(t, ProvedByAnswer, proof.By)
		require.Less(t, late, ownedPause)
	})
}

func TestProveWhereARPIsLostAndPingsPass(t *testing.T) {
	for _, loss := range []float64{0.05, 0.3, 0.6, 1} {
		inPingScene(t, func(t *testing.T, s pingScene) {
			s.wire.knowNoLoss(peerMAC)
			for range 3 {
				s.peer.loseARP(0)
				s.after(time.Millisecond, func() { s.peer.loseARP(loss) })
				s.awaitRelease(t, 5*time.Second)
			}
		})
	}
}

// Windows in which a ping was lost as well must not add up to a silence.
func TestProveWhereARPIsDroppedAndPingsAreLost(t *testing.T) {
	inPingScene(t, func(t *testing.T, s pingScene) {
		sent := 0
		s.pings.filter(s.peer, func(_ netip.Addr, has bool) bool {
			sent++
			return has && sent%5 != 0
		})
		s.after(time.Millisecond, func() { s.peer.loseARP(1) })
		s.awaitRelease(t, 5*time.Second)
	})
}

// Only previous owners are pinged, and only ARP finds that an address is in use.
func TestStrangersAreNotPinged(t *testing.T) {
	inPingScene(t, func(t *testing.T, s pingScene) {
		s.third.set(vip, true)
		var inUse *InUseError
		for _, strangers := range [][]net.HardwareAddr{nil, {thirdMAC}} {
			_, err := s.wire.Prove(t.Context(), ProofConfig{Addr: vip, Source: source, Strangers: strangers, Timeout: time.Second})
			require.ErrorAs(t, err, &inUse)
		}
		require.Zero(t, s.pings.count(vip))
	})
}

func TestPingWaitEndsAtTheTimeout(t *testing.T) {
	inPingScene(t, func(t *testing.T, s pingScene) {
		s.peer.set(vip, true)
		c, began := peerConfig(), time.Now()
		c.Timeout = 700 * time.Millisecond
		_, err := s.wire.Prove(t.Context(), c)
		require.ErrorAs(t, err, new(*InUseError))
		require.InDelta(t, c.Timeout, time.Since(began), float64(2*minRound))
	})
}

func TestSilentOwnerGetsFewRounds(t *testing.T) {
	inPingScene(t, func(t *testing.T, s pingScene) {
		s.peer.die(true)
		c := peerConfig()
		c.Timeout = time.Minute
		require.Equal(t, UnmeasuredSilence, s.prove(t, c).Took, "with a witness and timers on time")

		s.gateway.die(true)
		s.sock.forget()
		s.after(2500*time.Millisecond, func() {
			assert.LessOrEqual(t, len(s.sock.frames()), 3*33)
			s.gateway.die(false)
		})
		require.Equal(t, ProvedByWitness, s.prove(t, c).By)
	})
}

// Each release wakes the waits for all other addresses of the host.
func TestPingsOfManyWaitsAreLimited(t *testing.T) {
	inPingScene(t, func(t *testing.T, s pingScene) {
		var proofs sync.WaitGroup
		addrs := manyVIPs(300)
		for i, addr := range addrs {
			s.peer.set(addr, true)
			s.after(200*time.Millisecond+time.Duration(i)*time.Millisecond, func() { s.peer.set(addr, false) })
			c := peerConfig()
			c.Addr = addr
			proofs.Go(func() {
				_, err := s.wire.Prove(t.Context(), c)
				assert.NoError(t, err)
			})
		}
		began, pings := time.Now(), 0
		proofs.Wait()
		for _, addr := range addrs {
			pings += s.pings.count(addr)
		}
		require.Less(t, float64(pings)/time.Since(began).Seconds(), 2*float64(pace.FrameRate), "those of the rounds included")
	})
}

func TestARPLoss(t *testing.T) {
	for name, tc := range map[string]struct {
		path         float64
		hint         hint
		lost, rounds int
		want         int
	}{
		"pings have ended":    {0.001, pingsEnded, 0, 10, 4},
		"on a lossy path":     {0.02, pingsEnded, 0, 10, 6},
		"no ping answered":    {0.001, noHint, 0, 10, 9},
		"pings are answered":  {0.001, pingsAnswer, 0, 10, 30},
		"one round was lost":  {0.001, pingsEnded, 1, 1000, 9},
		"pings are limited":   {0.8, noHint, 0, 14, 14},
		"all frames get lost": {0.5, noHint, 20, 40, 31},
		"many have been lost": {0.001, pingsEnded, 299, 999, 18},
	} {
		require.Equal(t, tc.want, proofRounds(arpLoss(tc.path, tc.hint, tc.lost, tc.rounds)), name)
	}
}

func TestAProofTellsTheLastAnswer(t *testing.T) {
	inPingScene(t, func(t *testing.T, s pingScene) {
		s.peer.set(vip, true)
		dies := time.Now().Add(ownedPause / 2)
		s.after(time.Until(dies), func() { s.peer.die(true) })
		proof, err := s.wire.Prove(t.Context(), ProofConfig{Addr: vip, Source: source, Owners: []Host{peerHost}, Timeout: time.Minute})
		require.NoError(t, err)
		require.WithinDuration(t, dies, proof.LastAnswer, answerWindow)
	})
}
