package announcer

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTryAddress(t *testing.T) {
	for name, test := range map[string]struct {
		answers, dead, claimed bool
		pings                  pingRule
		delay                  time.Duration
		want                   Passage
		frames                 int
	}{
		"healthy":               {answers: true, want: PassageOpen, frames: 1},
		"no pings":              {answers: true, pings: dropAll, want: PassageOpen, frames: 1},
		"no pings, slow":        {answers: true, pings: dropAll, delay: 400 * time.Millisecond, want: PassageOpen, frames: 2},
		"no pings, too slow":    {answers: true, pings: dropAll, delay: 700 * time.Millisecond, want: PassageUnknown, frames: 2},
		"only pings":            {pings: answerAll, want: PassageOpen, frames: 2},
		"filtered":              {want: PassageDropped, frames: 2},
		"filtered, slow":        {delay: 400 * time.Millisecond, want: PassageDropped, frames: 2},
		"filtered, no pings":    {pings: dropAll, want: PassageDropped, frames: 2},
		"dead":                  {dead: true, want: PassageUnknown, frames: 2},
		"waiting for a station": {claimed: true, want: PassageUnknown, frames: 2},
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
				got, err := s.wire.TryAddress(t.Context(), trialOfPeer)
				require.NoError(t, err)
				require.Equal(t, test.want, got)
				require.Len(t, s.sock.frames(), test.frames)
				time.Sleep(time.Second) // for the late answers
			})
		})
	}
}
