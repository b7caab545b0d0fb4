// Package saved keeps what an agent knows in a file, so that its next process can do without Consul. format.go has the format.
//
// The file is a cache. No argument for one owner depends on what it says, and an agent without it waits for Consul.
// [Saver.Run] starts one goroutine, which does all reading and writing.
package saved

import (
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/consul-vip/consul-vip/internal/agent/discovery"
	"github.com/consul-vip/consul-vip/internal/system/health"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// maxAge is the age at which a file says too little about the cluster.
const maxAge = 7 * 24 * time.Hour

// Knowledge is what a process has learned from Consul and its checks. It is immutable.
type Knowledge struct {
	Node string
	Keys *kv.State
	// The health of this host's services counts only until the next boot.
	Checks      map[string]health.State // those that have a result, by name
	Definitions map[string]string       // the [health.Digest] of each of them
	Instances   []discovery.Instance
}

// State is the content of the file.
type State struct {
	Knowledge
	Prefix  string
	Written time.Time
	Boot    Boot
	// Adoptions are the starts that have found addresses in the kernel lately: see [kv.AddAdoption].
	Adoptions []int64
	// Left are the addresses that a planned restart has left to the next process, with their hooks finished.
	Left []netip.Addr
	// Restarted is when the process has ended for a planned restart; zero: it has not.
	Restarted time.Time
	// learned is when the keys were last saved by a process that had them from Consul. Zero stands for Written.
	learned time.Time
}

// Boot identifies a boot of the machine, and says for how long it has been suspended since.
type Boot struct {
	ID        string
	Suspended time.Duration // in all
}

// suspendError is more than the error of Boot.Suspended, and less than any suspend.
const suspendError = 10 * time.Millisecond

// A Start is the situation in which a process reads the file.
type Start struct {
	Prefix    string
	Uptime    time.Duration
	Leftovers bool // the kernel has addresses of the previous process
}

var errSuspended = errors.New("the machine was suspended")

// Age returns how old the keys are. A start without Consul does not make them younger.
func (s *State) Age() time.Duration { return time.Since(s.learned) }

// check returns why a file is of no use at a start, or nil. It accepts a file that is dated in the future, because a host
// without a battery forgets the date in a power cut.
func (s *State) check(at Start) error {
	switch {
	case s.Prefix != at.Prefix:
		return fmt.Errorf("it is of the prefix %q", s.Prefix)
	case s.Age() > maxAge && !at.Leftovers: // a restart moves nothing, however long an outage lasts
		return errors.New("it is over a week old")
	}
	return nil
}

// after returns what is still true at a start, and counts that start.
func (s State) after(at Start, boot Boot) *State {
	if s.Boot.ID != boot.ID {
		s.Boot = boot
		s.Checks = nil
		s.Instances = nil
		s.Adoptions = nil
		s.Left = nil
	}
	if at.Leftovers {
		s.Adoptions = kv.AddAdoption(s.Adoptions, at.Uptime, len(s.Left) > 0)
	}
	return &s
}

// CannotKeep returns why a process must not go on serving the addresses that it has found in the kernel, or nil. A
// suspended kernel does not answer, and does not count down their lifetimes.
func (s *State) CannotKeep(now Boot) error {
	if (now.Suspended - s.Boot.Suspended).Abs() > suspendError {
		return errSuspended
	}
	return kv.CheckCrashLoop(s.Adoptions)
}
