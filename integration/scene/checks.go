package scene

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// The tests assert order, owners and exit codes. A time bound only separates a
// program that does its work from one that does not. It leaves room for a machine
// on which every step takes a hundred times longer, and is extended by the time for
// which the machine stalls. Figures are logged.
const (
	// Soon bounds everything that waits for no timeout of Consul or of the kernel.
	Soon = 30 * time.Second
	// Slack is added to a time that the program promises.
	Slack = 5 * time.Second
	// Calm is how long a test waits to see that nothing happens.
	Calm = 2 * time.Second
)

// Checks are the assertions of one test. At the end of a failed test, they repeat
// every failure in one line. The logs of all processes come after it.
//
//	FAILED TestCrash/killed (crash_test.go:31): expected h1 without 10.77.16.4 within 8s, saw it on eth0
type Checks struct {
	*require.Assertions
	T    *Recorder
	Logs []func() string

	excuse func() // may skip the test while it waits for a condition; nil: none
}

// NewChecks returns the assertions of a test that needs no scene.
func NewChecks(t *testing.T) *Checks {
	c := &Checks{T: &Recorder{T: t}}
	c.Assertions = require.New(c.T)
	t.Cleanup(func() { c.report(t) }) // the first cleanup registered is the last to run
	return c
}

// report says why the test failed, if it did.
func (c *Checks) report(t *testing.T) {
	if !t.Failed() {
		return
	}
	for _, failure := range c.T.failures {
		t.Log("FAILED", failure)
	}
	for _, log := range c.Logs {
		t.Log(log())
	}
}

// LogOf adds the output of a process to the report.
func (c *Checks) LogOf(name string, p *lab.Process) {
	c.Logs = append(c.Logs, func() string {
		return fmt.Sprintf("log of %s on %s (process %d):\n%s", name, p.Host.Name, p.PID(), p)
	})
}

// Condition is something that a test expects.
type Condition struct {
	Expected string       // completes the sentence "expected …"
	Seen     func() error // nil if the condition holds, otherwise what there is instead
}

// Expect returns a condition. The function seen returns nil if it holds, and otherwise what there is instead.
func Expect(expected string, seen func() error) Condition { return Condition{expected, seen} }

// Await waits until a condition holds and fails the test if it does not hold soon.
func (c *Checks) Await(cond Condition) {
	c.T.Helper()
	c.AwaitWithin(Soon, cond)
}

// AwaitWithin is Await with a bound of its own. It also works in a cleanup.
func (c *Checks) AwaitWithin(d time.Duration, cond Condition) {
	c.T.Helper()
	if !c.Comes(d, cond) {
		c.T.FailNow()
	}
}

// Comes is like AwaitWithin, but the test goes on after a failure. The time for which
// the machine stalls does not count.
func (c *Checks) Comes(d time.Duration, cond Condition) bool {
	c.T.Helper()
	for began := time.Now(); ; time.Sleep(pollPause(time.Since(began))) {
		seen := cond.Seen()
		if seen == nil {
			return true
		}
		if c.excuse != nil {
			c.excuse()
		}
		if Ran(began, time.Now()) > d {
			return assert.Fail(c.T, fmt.Sprintf("expected %s within %v, saw %v", cond.Expected, d, seen))
		}
	}
}

// pollPause is the rest between two looks at a condition. It grows with the wait: many conditions run a program or ask
// Consul, and would keep a processor from the instances of all labs.
func pollPause(waited time.Duration) time.Duration {
	return min(max(waited/10, 5*time.Millisecond), 80*time.Millisecond)
}

// Holds requires that a condition holds now.
func (c *Checks) Holds(cond Condition) {
	c.T.Helper()
	if seen := cond.Seen(); seen != nil {
		c.FailNow(fmt.Sprintf("expected %s, saw %v", cond.Expected, seen))
	}
}

// Pass waits, in a test of something that must not happen in the meantime.
func (c *Checks) Pass(d time.Duration) {
	select {
	case <-time.After(d):
	case <-c.T.Context().Done():
	}
}

// Exits requires that a process exits with this code within a time.
func (c *Checks) Exits(p *lab.Process, code int, d time.Duration) {
	c.T.Helper()
	c.AwaitWithin(d, Ended(p))
	got, err := p.Wait(context.Background())
	c.NoError(err)
	c.Equal(code, got, "exit code of %s", p.Host.Name)
}

// Running requires that processes have not ended.
func (c *Checks) Running(processes ...*lab.Process) {
	c.T.Helper()
	for _, p := range processes {
		c.True(p.Running(), "the process on %s must still run", p.Host.Name)
	}
}
