package announcer

import (
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAPresumedHostIsDeadWithoutHavingBeenHeard(t *testing.T) {
	for name, test := range map[string]struct{ presumed, witnessed, dead bool }{
		"presumed":          {true, true, true},
		"not presumed":      {false, true, false},
		"without a witness": {true, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			inPingScene(t, func(t *testing.T, s pingScene) {
				s.peer.die(true)
				s.gateway.die(!test.witnessed)
				c := checkConfig()
				c.Presumed = test.presumed
				told, stop := s.check(t, c)
				defer stop()
				intervals(checkMisses - 1)
				require.Empty(t, told.all())
				intervals(4)
				require.Equal(t, test.dead, len(told.all()) == 1 && told.all()[0].Dead)
			})
		})
	}
}

func TestARelaxedCheckAsksAThirdAsOften(t *testing.T) {
	inPingScene(t, func(t *testing.T, s pingScene) {
		var hurried atomic.Bool
		c := checkConfig()
		c.Relaxed = func() bool { return !hurried.Load() }
		_, stop := s.check(t, c)
		defer stop()
		intervals(90)
		require.InDelta(t, 30, s.pings.count(peerAddr), 1)
		hurried.Store(true)
		intervals(90)
		require.InDelta(t, 30+90, s.pings.count(peerAddr), relaxation)
	})
}
