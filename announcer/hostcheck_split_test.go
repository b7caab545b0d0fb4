package announcer

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The gateway answers on both sides of a split. A host that loses all other members in one moment is on
// the smaller side. A member that has been away for longer proves nothing of that kind.
func TestCheckHostInASplit(t *testing.T) {
	type split struct {
		at     time.Duration // within an interval of the check
		before time.Duration // how long before the host the other member falls silent
		dead   bool
	}
	tests := map[string]split{"one by one": {0, 2 * time.Second, true}}
	for at := time.Duration(0); at < 4*checkInterval; at += 7 * time.Millisecond {
		tests["together, after "+at.String()] = split{at, 0, false}
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
				s := arrange(t, w, sock)
				c := checkConfig()
				c.Witnesses = func() Witnesses { return Witnesses{Gateway: gatewayHost, Others: []Host{thirdHost}} }
				told, stop := s.check(t, c)
				time.Sleep(time.Minute + test.at)
				err := w.neighbors.requestOne(t.Context(), w.neighbors.of(thirdHost, source), 0) // as a measurement of the loss does
				require.NoError(t, err)
				told.forget()
				s.third.die(true)
				time.Sleep(test.before)
				s.peer.die(true)
				intervals(2 * checkMisses)
				require.Equal(t, test.dead, len(told.all()) > 0)
				if !test.dead {
					s.third.die(false)
					intervals(2 * checkMisses)
					require.Len(t, told.all(), 1, "only the one host is silent")
				}
				stop()
			})
		})
	}
}
