package lab

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestOnlyStallsWithinATimeCount(t *testing.T) {
	began := time.Now()
	at := func(ms time.Duration) time.Time { return began.Add(ms * time.Millisecond) }
	s := &stalls{due: began}
	for _, ms := range []time.Duration{0, 30, 44, 54, 74} { // late from 10 to 30 and from 64 to 74, and due at 84
		s.woke(at(ms))
	}
	for _, tt := range []struct{ from, to, now, step, want time.Duration }{
		{0, 10, 80, 0, 0}, {0, 20, 80, 0, 10}, {15, 25, 80, 0, 10}, {30, 64, 80, 0, 0}, {20, 70, 80, 0, 16}, {0, 80, 80, 0, 30},
		{0, 88, 88, 0, 30}, {0, 100, 100, 0, 46}, {90, 95, 100, 0, 5},
		{30, 64, 80, 15, 0}, {0, 80, 80, 15, 35}, {0, 100, 100, 25, 75},
	} {
		got := s.between(at(tt.from), at(tt.to), at(tt.now), tt.step*time.Millisecond)
		assert.Equal(t, tt.want*time.Millisecond, got, "%+v", tt)
	}
}

// TestStallMeterSeesAStall has a child stop the process of the test, as a hypervisor stops a machine.
func TestStallMeterSeesAStall(t *testing.T) {
	h := newHosts(t).Client
	m, err := NewStallMeter()
	require.NoError(t, err)
	defer func() { require.NoError(t, m.Close()) }()
	began := time.Now()
	script := fmt.Sprintf("kill -STOP %d; until grep -q ') T ' /proc/%[1]d/stat; do :; done; sleep 0.5; kill -CONT %[1]d", os.Getpid())
	_, err = h.Run(t.Context(), Command{Args: []string{"sh", "-c", script}})
	require.NoError(t, err)
	require.Greater(t, m.Stalled(began, time.Now()), 400*time.Millisecond)
}
