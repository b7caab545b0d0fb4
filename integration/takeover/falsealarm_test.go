package takeover

import (
	"context"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

const (
	// alarmEnv is how long each disturbance of TestNoFalseAlarm lasts, such as "1m".
	alarmEnv = "INTEGRATION_ALARM"
	// intervalEnv and missesEnv replace the defaults of its host check, such as "5ms" and "3".
	intervalEnv = "INTEGRATION_INTERVAL"
	missesEnv   = "INTEGRATION_MISSES"
	// busyLoops are as many processes as keep a small machine busy three times over.
	busyLoops = 6
)

// disturbance is something on the wire or on a host that must not look like the death of
// the owner's host.
type disturbance struct {
	name string
	// last disturbs for a time.
	last func(s *scene.Scene, d time.Duration, owner *lab.Process, standbys []*lab.Process)
}

var disturbances = []disturbance{
	{"quiet", func(s *scene.Scene, d time.Duration, _ *lab.Process, _ []*lab.Process) { s.Pass(d) }},
	{"busy machine", func(s *scene.Scene, d time.Duration, _ *lab.Process, _ []*lab.Process) {
		for range busyLoops {
			p := s.Launch(s.Observer, "busy loop", lab.Command{Args: []string{"sh", "-c", "while :; do :; done"}})
			defer func() { s.NoError(p.Kill()) }()
		}
		s.Pass(d)
	}},
	{"standbys stopped for 1 s", func(s *scene.Scene, d time.Duration, _ *lab.Process, standbys []*lab.Process) {
		again(s, d, 2*time.Second, func() {
			for _, p := range standbys {
				s.Faults.Freeze(p)
			}
			s.Pass(time.Second) // longer than the host check
			for _, p := range standbys {
				s.Signal(p, syscall.SIGCONT)
			}
		})
	}},
	{"1 % of the frames lost", func(s *scene.Scene, d time.Duration, _ *lab.Process, _ []*lab.Process) { losing(s, 1, d) }},
	{"5 % of the frames lost", func(s *scene.Scene, d time.Duration, _ *lab.Process, _ []*lab.Process) { losing(s, 5, d) }},
	{"standbys' links down", func(s *scene.Scene, d time.Duration, _ *lab.Process, standbys []*lab.Process) {
		for _, p := range standbys {
			s.NoError(p.Host.Unplug("eth0"))
			defer func() { s.NoError(p.Host.Plug("eth0")) }()
		}
		s.Pass(d)
	}},
	{"witness down", func(s *scene.Scene, d time.Duration, _ *lab.Process, _ []*lab.Process) {
		s.NoError(s.Gateway.Unplug("eth0"))
		defer func() { s.NoError(s.Gateway.Plug("eth0")) }()
		s.Pass(d)
	}},
	{"switch off for 2 s", func(s *scene.Scene, d time.Duration, _ *lab.Process, _ []*lab.Process) {
		again(s, d, 5*time.Second, func() {
			s.NoError(s.SetSwitch(false))
			defer func() { s.NoError(s.SetSwitch(true)) }()
			s.Pass(2 * time.Second)
		})
	}},
	{"owner's host stopped for 600 ms", func(s *scene.Scene, d time.Duration, owner *lab.Process, _ []*lab.Process) {
		// Not every second: the client repeats its ARP requests at that interval, and each would meet a stopped host.
		again(s, d, 1300*time.Millisecond, func() { stall(s, owner.Host, 600*time.Millisecond) })
	}},
}

// TestNoFalseAlarm disturbs hosts and wire in ways that are no death of a host. Nothing
// moves, no process ends, and the client's address never leaves the owner's kernel.
func TestNoFalseAlarm(t *testing.T) {
	d := scene.DurationOf(t, alarmEnv, 3*time.Second)
	for _, disturbed := range disturbances {
		scene.RunTries(t, disturbed.name, func(t *testing.T) {
			s := scene.NewWithClients(t)
			procs := s.StartAll(scene.Config{Env: hostCheckVariables()})
			ownership := s.Ownership(procs[0])
			s.OwnerHeard()
			disturbed.last(s, d, procs[0], procs[1:])
			s.Pass(scene.Calm)
			s.Running(procs...)
			s.Await(s.Store.MemberOn(procs[1].Host))
			ownership.Unbroken()
		})
	}
}

// hostCheckVariables returns the agent's variables for the host check that the test was asked to try.
func hostCheckVariables() (env []string) {
	for from, to := range map[string]string{intervalEnv: "CONSUL_VIP_HOST_CHECK_INTERVAL", missesEnv: "CONSUL_VIP_HOST_CHECK_MISSES"} {
		if value := os.Getenv(from); value != "" {
			env = append(env, to+"="+value)
		}
	}
	return env
}

// again does something every so often for a time, and at least once.
func again(s *scene.Scene, d, every time.Duration, do func()) {
	s.T.Helper()
	for ends := time.Now().Add(d); ; {
		next := time.Now().Add(every)
		do()
		s.Pass(time.Until(next))
		if time.Now().After(ends) {
			return
		}
	}
}

// stall stops the owner's host for a time that is shorter than the host check's, unless the test itself is late.
func stall(s *scene.Scene, h *lab.Host, d time.Duration) {
	s.T.Helper()
	began := time.Now()
	s.NoError(h.Stall())
	s.Pass(d)
	s.NoError(h.Resume())
	if back := time.Now(); back.Sub(began) >= lastQuestion {
		s.Pass(scene.Calm)
		if s.Addresses.AllOn(h, s.VIP).Seen() != nil {
			s.Excused = func(d lab.Double) bool { return scene.Ran(back, d.At) < hearLimit }
			s.Missed("the test to resume the host", began.Add(d), back)
		}
	}
}

// losing has the switch lose a share of all frames for a time.
func losing(s *scene.Scene, percent int, d time.Duration) {
	s.T.Helper()
	lose(s, percent)
	s.Pass(d)
	s.NoError(s.Lose(s.T.Context(), 0))
}

// lose has the switch lose a share of all frames until the end of the test.
func lose(s *scene.Scene, percent int) {
	s.T.Helper()
	s.NoError(s.Lose(s.T.Context(), percent))
	s.T.Cleanup(func() { _ = s.Lose(context.Background(), 0) }) // it may have ended before
}
