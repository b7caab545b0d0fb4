package services

import (
	"strings"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// successorWait is how long after its release a process that ends waits for a new owner, to reset the connections.
const successorWait = time.Second

// takenOverInTime waits until next has the address of a process that has ended, which must have waited for that.
func takenOverInTime(s *scene.Scene, old, next *lab.Process) {
	s.T.Helper()
	s.Await(s.OwnedBy(next.Host))
	releases := scene.Logged(old, "released the address")
	s.NotEmpty(releases)
	if scene.Mentioned(old, "resetting connections") < len(releases) {
		released := releases[len(releases)-1].Time()
		s.Missed(old.Host.Name+" to hear of the new owner", released, released.Add(successorWait))
	}
}

// TestResetConnections moves the address by a request, by a stop and by the loss of the session.
func TestResetConnections(t *testing.T) {
	t.Parallel()
	for _, f := range scene.Families {
		t.Run(f.Name, func(t *testing.T) {
			t.Parallel()
			scene.Tries(t, func(t *testing.T) { resetInThreeWays(scene.NewOfFamily(t, scene.SharedLab(t), f)) })
		})
	}
}

func resetInThreeWays(s *scene.Scene) {
	h1, h2 := s.Servers[0], s.Servers[1]
	procs := s.StartOn(scene.WithReset, h1, h2)
	port, others := s.Services.IdleServer(h1), &scene.Waiters{Scene: s}
	others.Open(s.Client, h1.Addr, port)
	others.Open(s.Client, h1.Addr6, port)

	w := s.Services.WaitingAt(h1, port)
	s.CLI.Succeed(h1, "release", s.VIP.String())
	w.AreReset(procs[0])
	s.Await(s.OwnedBy(h2))

	w = s.Services.WaitingAt(h2, s.Services.IdleServer(h2))
	s.Stop(procs[1])
	takenOverInTime(s, procs[1], procs[0])
	w.AreReset(procs[1])

	w = s.Services.WaitingAt(h1, port) // the listener has survived
	next := s.StartStandby(h2, scene.WithReset)
	s.Await(scene.Mentions(next, "another node holds the lock")) // a new process leaves any other free lock alone
	s.Holds(w.Ended(0))
	s.Faults.DestroySession()
	s.Await(scene.Ended(procs[0]))
	takenOverInTime(s, procs[0], next)
	w.AreReset(procs[0])
	s.Holds(others.Ended(0))
}

// TestConnectionsSurvive has the address return before another host had it, and then move without reset_connections.
func TestConnectionsSurvive(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	h1, h2 := s.Servers[0], s.Servers[1]
	p := s.StartOn(scene.WithReset, h1)[0]
	s.StartStandby(h2, scene.Config{})
	w := s.Services.WaitingAt(h1, s.Services.IdleServer(h1))
	s.Store.Put(scene.PinKey(s.VIP), "-")
	s.Await(s.Addresses.Unbound())
	s.Store.Put(scene.PinKey(s.VIP), h1.Name)
	s.Await(s.OwnedBy(h1))
	s.Pass(scene.Calm)
	s.Holds(w.Ended(0))

	s.Store.Put(scene.PinKey(s.VIP), h2.Name)
	w.AreReset(p)
	s.Await(s.OwnedBy(h2))
	w = s.Services.WaitingAt(h2, s.Services.IdleServer(h2))
	s.Store.Put(scene.PinKey(s.VIP), h1.Name)
	s.Await(s.OwnedBy(h1))
	s.Pass(scene.Calm)
	s.Holds(w.Ended(0))
}

// TestResetTenThousand moves the address without connections, and back with that many. It logs both gaps. It stops no
// agent, because a busy machine may need longer than a stop allows.
func TestResetTenThousand(t *testing.T) {
	const servers, each = 4, 2500
	for _, f := range scene.Families {
		t.Run(f.Name, func(t *testing.T) {
			s := scene.NewOfFamily(t, scene.SharedLab(t), f)
			h1, h2 := s.Servers[0], s.Servers[1]
			procs := s.StartOn(scene.WithReset, h1, h2)
			s.Store.Put(scene.PinKey(s.VIP), h2.Name)
			s.Await(s.OwnedBy(h2))
			t.Log("without connections:", s.Pinger.Report())

			w := &scene.Waiters{Scene: s}
			for range servers {
				port := s.Services.IdleServer(h2)
				for range each {
					w.Open(s.Client, s.VIP, port)
				}
			}
			s.RestartClient()
			s.Await(s.OwnedBy(h2))
			s.Store.Put(scene.PinKey(s.VIP), h1.Name)
			w.AreReset(procs[1])
			s.Await(s.OwnedBy(h1))
		})
	}
}

// TestResetUnderSystemd stops the unit as it is shipped, whose sandbox must allow the reset.
func TestResetUnderSystemd(t *testing.T) {
	t.Parallel()
	if lab.Nested() {
		t.Skip("systemd needs the machine's own root: it makes control groups")
	}
	l := scene.OwnLab(t, lab.ClusterConfig{})
	scene.Tries(t, func(t *testing.T) { resetUnderSystemd(scene.NewDual(t, l)) })
}

func resetUnderSystemd(s *scene.Scene) {
	h1, h2 := s.Servers[0], s.Servers[1]
	b := s.BootShipped(h1, s.HCL(scene.WithReset))
	s.Await(s.Addresses.AllOn(h1, s.VIPs...))
	next := s.StartStandby(h2, scene.WithReset)
	w, port := &scene.Waiters{Scene: s}, s.Services.IdleServer(h1)
	for _, vip := range s.VIPs {
		w.Open(s.Client, vip, port)
		w.Open(h1, vip, port)
	}
	began := time.Now()
	b.Does("systemctl", "stop", scene.Unit)
	stopped := time.Now()
	s.Await(scene.InState(next, "active"))
	if log := b.Journal("debug"); strings.Count(log, "resetting connections") < len(s.VIPs) {
		s.NotContains(log, "could not reset")
		s.Missed(h1.Name+" to hear of the new owner", began, stopped)
	}
	s.Await(w.Ended(w.Opened))
	s.NotContains(b.Journal("warning"), "could not reset")
}
