package lab

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// roundTrip returns a condition: that the client's latest hundred answers have taken a time within these limits.
func roundTrip(c *Client, least, most time.Duration) func() error {
	const latest = 100
	return func() error {
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, seq := range c.order[max(len(c.order)-latest, 0):] {
			if took := c.requests[seq].answered.Sub(c.requests[seq].sent); took < least || took > most {
				return fmt.Errorf("an answer after %s", took)
			}
		}
		return nil
	}
}

func TestDelay(t *testing.T) {
	const delay = 60 * time.Millisecond
	l, c := newSwitch(t)
	undo, err := l.Servers[0].Delay(t.Context(), delay)
	if errors.Is(err, ErrNoTaps) {
		t.Skip(err)
	}
	require.NoError(t, err)
	eventually(t, roundTrip(c, delay, 2*delay))
	require.NoError(t, undo())
	eventually(t, roundTrip(c, 0, delay/2))
}

func TestSlowPort(t *testing.T) {
	const queue = 300 * time.Millisecond // the client's small packets take half of its places
	for name, load := range map[string]func(*Lab) (func() error, error){
		"transfer": func(l *Lab) (func() error, error) { return l.Observer.Transfer(t.Context(), l.Servers[0]) },
		"flood":    func(l *Lab) (func() error, error) { return l.Observer.Overload(vip, 10) },
	} {
		t.Run(name, func(t *testing.T) {
			l, c := newSwitch(t)
			undo, err := l.Servers[0].SlowPort(t.Context(), queue)
			require.NoError(t, err)
			stop, err := load(l)
			require.NoError(t, err)
			eventually(t, roundTrip(c, queue/4, 2*queue))
			require.NoError(t, errors.Join(stop(), undo()))
			eventually(t, roundTrip(c, 0, queue/10))
		})
	}
}
