package announcer

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/time/rate"
)

// police has the switch pass so many ARP requests a second. It has just passed a burst.
func (s *scene) police(limit int) {
	bucket, deliver := rate.NewLimiter(rate.Limit(limit), limit), s.sock.onSend
	bucket.AllowN(time.Now(), limit)
	s.sock.onSend = func(f sentFrame) {
		if bucket.Allow() {
			deliver(f)
		}
	}
}

// A policer gains its tokens at a steady rate, and rounds have one too. So each token may come just in time for the
// request to the witness.
func TestPolicerFavoursNoWitness(t *testing.T) {
	for _, limit := range []int{15, 50, 100} {
		for phase := time.Duration(0); phase < answerWindow; phase += time.Millisecond {
			t.Run(fmt.Sprint(limit, " a second, after ", phase), func(t *testing.T) {
				inPingScene(t, func(t *testing.T, s pingScene) {
					s.pings.filter(s.peer, dropAll)
					s.police(limit)
					time.Sleep(phase)
					s.awaitRelease(t, 3*time.Second)
				})
			})
		}
	}
}

// Many proofs share their witness, and a host check pings the same host.
func TestHostThatAnswersAnotherCallerIsNotSilent(t *testing.T) {
	inPingScene(t, func(t *testing.T, s pingScene) {
		s.pings.filter(s.peer, dropVIP)
		deliver := s.sock.onSend
		s.sock.onSend = func(f sentFrame) {
			if bytes.Equal(f.to, gatewayMAC) {
				deliver(f)
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() {
			for sleep(ctx, 5*answerWindow/2) == nil {
				s.wire.neighbors.ping(s.wire.neighbors.of(peerHost, source))
			}
		}()
		s.peer.set(vip, true)
		c := peerConfig()
		c.Timeout = 3 * time.Second
		require.GreaterOrEqual(t, s.prove(t, c).Took, c.Timeout, "until the address must have expired")
	})
}

// The first pings seem dropped, as they do behind a full queue.
func TestASilentHostIsPingedAgain(t *testing.T) {
	inPingScene(t, func(t *testing.T, s pingScene) {
		const passes = 200 * time.Millisecond
		began, deliver := time.Now(), s.sock.onSend
		s.sock.onSend = func(f sentFrame) {
			if time.Since(began) < passes || bytes.Equal(f.to, gatewayMAC) {
				deliver(f)
			}
		}
		s.pings.filter(s.peer, dropAll)
		s.after(passes, func() { s.pings.filter(s.peer, nil) })
		s.peer.set(vip, true)
		c := peerConfig()
		c.Timeout = 3 * time.Second
		require.GreaterOrEqual(t, s.prove(t, c).Took, c.Timeout, "until the address must have expired")
	})
}
