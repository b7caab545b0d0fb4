package announcer

import (
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// vary gives the answers to pings a round trip of 5 to 75 ms, so that ARP overtakes many.
func (p *pingSocket) vary() {
	p.mu.Lock()
	defer p.mu.Unlock()
	draw := rand.New(rand.NewPCG(1, 2))
	for range 10_000 {
		p.delays = append(p.delays, time.Duration(5+draw.IntN(71))*time.Millisecond)
	}
}

// loseSome is the rule of a link that loses one of fifty pings for an address.
func loseSome(of netip.Addr) pingRule {
	pings := 0
	return func(addr netip.Addr, has bool) bool {
		if addr == of {
			pings++
		}
		return has && (addr != of || pings%50 != 1)
	}
}

func TestAVaryingRoundTripIsNotLoggedAsDroppedPings(t *testing.T) {
	for name, event := range map[string]func(*testing.T, pingScene){
		"no loss":     func(*testing.T, pingScene) {},
		"rare losses": func(_ *testing.T, s pingScene) { s.pings.filter(s.peer, loseSome(peerAddr)) },
		"rare losses in a proof": func(t *testing.T, s pingScene) {
			s.pings.filter(s.peer, loseSome(vip))
			s.pings.holdBack(40, 75*time.Millisecond) // the first answers are all slow
			s.awaitRelease(t, 3*time.Second)
		},
		"the host dies": func(_ *testing.T, s pingScene) {
			time.Sleep(pingPause / 2)
			s.peer.die(true)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inPingScene(t, func(t *testing.T, s pingScene) {
				_, stop := s.watch(t, nil)
				defer stop()
				s.pings.vary()
				event(t, s)
				time.Sleep(pingPause)
				assert.Zero(t, s.warnings())
			})
		})
	}
}
