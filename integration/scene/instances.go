package scene

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// Start starts an instance on a host.
func (s *Scene) Start(h *lab.Host, c Config) *lab.Process {
	s.T.Helper()
	return s.StartFrom(h, s.Configure(h, s.HCL(c)), c.Env...)
}

// StartFrom starts an instance on a host from a configuration file.
func (s *Scene) StartFrom(h *lab.Host, file string, env ...string) *lab.Process {
	s.T.Helper()
	return s.StartAs(h, lab.Command{Args: []string{s.ConsulVIP, "agent", "-config=" + file}, Env: env})
}

// StartAs starts an instance on a host by a command, with the watchdog of the shipped unit.
func (s *Scene) StartAs(h *lab.Host, c lab.Command) *lab.Process {
	s.T.Helper()
	c.Watchdog = lab.WatchdogPeriod
	p, err := h.Start(c)
	s.NoError(err)
	s.Instances = append(s.Instances, p)
	s.LogOf("consul-vip", p)
	return p
}

// StartAll starts an instance on every host, as StartOn does.
func (s *Scene) StartAll(c Config) []*lab.Process {
	s.T.Helper()
	return s.StartOn(c, s.Servers...)
}

// StartOn starts an instance on each of some hosts. The first one is the owner: the
// others are started when it owns the address, and then stand by.
func (s *Scene) StartOn(c Config, hosts ...*lab.Host) []*lab.Process {
	s.T.Helper()
	owner := s.Start(hosts[0], c)
	s.Await(InState(owner, "active"))
	s.Await(s.Store.MemberOn(hosts[0]))
	procs := []*lab.Process{owner}
	for _, h := range hosts[1:] {
		procs = append(procs, s.StartStandby(h, c))
	}
	s.Await(s.OwnedBy(hosts[0]))
	s.RestartClient()
	s.Await(s.OwnedBy(hosts[0]))
	return procs
}

// StartStandby starts an instance on a host and waits until it stands by.
func (s *Scene) StartStandby(h *lab.Host, c Config) *lab.Process {
	s.T.Helper()
	p := s.Start(h, c)
	s.Await(InState(p, "standby"))
	s.Await(s.Store.MemberOn(h))
	return p
}

// Signal sends a signal to a process.
func (s *Scene) Signal(p *lab.Process, signal os.Signal) {
	s.T.Helper()
	s.NoError(p.Signal(signal))
}

// Stop stops an instance as planned.
func (s *Scene) Stop(p *lab.Process) {
	s.T.Helper()
	s.Signal(p, syscall.SIGTERM)
	s.Exits(p, 0, StopTime+Slack)
}

// InstanceOn returns the instance that was started last on a host.
func (s *Scene) InstanceOn(h *lab.Host) *lab.Process {
	s.T.Helper()
	for _, p := range slices.Backward(s.Instances) {
		if p.Host == h {
			return p
		}
	}
	s.FailNow("expected an instance on " + h.Name + ", saw none")
	return nil
}

// Ended is met when a process has ended.
func Ended(p *lab.Process) Condition {
	return Expect(fmt.Sprintf("the process on %s to end", p.Host.Name), func() error {
		if p.Running() {
			return errors.New("it still runs")
		}
		return nil
	})
}

// StartWith starts instances with a configuration, and waits until each is a member.
func (s *Scene) StartWith(hcl string, hosts ...*lab.Host) (procs []*lab.Process) {
	s.T.Helper()
	for _, h := range hosts {
		procs = append(procs, s.StartFrom(h, s.Configure(h, hcl)))
		s.Await(s.Store.MemberOn(h))
	}
	return procs
}

// StartOnEach starts an instance on every host.
func (s *Scene) StartOnEach() (procs []*lab.Process) {
	s.T.Helper()
	for _, h := range s.Servers {
		procs = append(procs, s.Start(h, Config{}))
	}
	return procs
}

// StartInLine starts standbys that rank in this order, behind an owner with the default priority.
func (s *Scene) StartInLine(c Config, hosts ...*lab.Host) {
	s.T.Helper()
	lines := c.VIP
	for i, h := range hosts {
		c.VIP = fmt.Sprintf("%s\npriority = %d", lines, 110+i)
		p := s.StartStandby(h, c)
		s.Await(Mentions(p, "another node holds the lock")) // a new process leaves any other free lock alone
	}
}

// Restart starts the instance of a host again.
func (s *Scene) Restart(h *lab.Host) {
	s.T.Helper()
	s.StartFrom(h, filepath.Join(h.Dir, s.Name+".hcl"))
	s.Await(s.Store.AllContend(h))
}

// StillRunning returns the instances that have not ended.
func (s *Scene) StillRunning() (running []*lab.Process) {
	for _, p := range s.Instances {
		if p.Running() {
			running = append(running, p)
		}
	}
	return running
}

// Expires requires that an owner without Consul ends at its hold deadline, because
// its session is lost. If it does not run for more than a second in the first moment,
// it loses the address before, and the claim of its successor ends it.
func (s *Scene) Expires(p *lab.Process) {
	s.T.Helper()
	const longestPause = 1250 * time.Millisecond
	s.AwaitWithin(HoldTime+Slack, Ended(p))
	if pauses := Logged(p, "the process was paused, verifying the lock"); len(pauses) > 0 && Mentioned(p, "address conflict") > 0 {
		s.Missed("the owner to run", pauses[0].Time().Add(-longestPause), pauses[0].Time())
	}
	s.Exits(p, 4, 0)
}
