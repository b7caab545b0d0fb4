package limits

// Limits of the machine for some processes.

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// newCgroup makes a control group for processes of the test. Call it before the scene is made,
// which ends the processes first.
func newCgroup(t *testing.T, limits ...lab.Limit) *lab.Cgroup {
	t.Helper()
	c, err := lab.NewCgroup(limits...)
	if errors.Is(err, lab.ErrNoCgroups) {
		t.Skip(err)
	}
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, c.Close()) })
	return c
}

// load is the CPU time of a process and the lines that it has logged.
type load struct {
	began time.Time
	cpu   time.Duration
	lines int
}

// loadOf returns the load of a process so far.
func loadOf(s *scene.Scene, p *lab.Process) load {
	s.T.Helper()
	cpu, err := p.CPU()
	s.NoError(err)
	return load{time.Now(), cpu, strings.Count(p.String(), "\n")}
}

// since returns which part of a core a process has used since then, and how many lines it has
// logged a second.
func (l load) since(before load) (core, lines float64) {
	d := l.began.Sub(before.began).Seconds()
	return (l.cpu - before.cpu).Seconds() / d, float64(l.lines-before.lines) / d
}
