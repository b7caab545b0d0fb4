package announcer

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestAStationThatKeepsAnsweringIsAskedSlowly(t *testing.T) {
	const ms, lifetime = time.Millisecond, time.Second
	for name, tt := range map[string]struct {
		foreign, dropsPings bool
		keeps, late         time.Duration
		frames              int
	}{
		"a killed owner":            {keeps: lifetime - 15*ms, late: 6 * ms, frames: 1100},
		"a living owner":            {keeps: 20 * time.Second, late: 26 * ms, frames: 2100},
		"an owner that drops pings": {dropsPings: true, keeps: 20 * time.Second, late: 31 * ms, frames: 2100},
		"a foreign machine":         {foreign: true, keeps: 20 * time.Second, late: 2*UnmeasuredSilence + 30*ms, frames: 1200}, // its own silence, and the unknown owner's
	} {
		inPingScene(t, func(t *testing.T, s pingScene) {
			c := peerConfig()
			c.Lifetime, c.Timeout = lifetime, time.Minute
			if tt.foreign {
				c.Owners = nil
			}
			if tt.dropsPings {
				s.pings.filter(s.peer, dropAll)
			}
			s.peer.set(vip, true)
			s.after(tt.keeps+ms/3, func() { s.peer.set(vip, false) })
			late := s.prove(t, c).Took - tt.keeps
			assert.Positive(t, late, name)
			assert.Less(t, late, tt.late, name)
			assert.Less(t, len(s.sock.sentTo(peerMAC, vip))+s.pings.count(vip), tt.frames, name)
		})
	}
}
