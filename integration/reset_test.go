package integration

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

var withReset = config{vip: "reset_connections = true"}

// idleServer listens on all addresses of a host, and returns its port. Up to 4,096 connections wait in its backlog,
// where they cost no descriptor.
func (s *scene) idleServer(h *lab.Host) uint16 {
	s.t.Helper()
	l, err := h.Listen("tcp", ":0")
	s.NoError(err)
	s.t.Cleanup(func() { l.Close() })
	return l.Addr().(*net.TCPAddr).AddrPort().Port()
}

// waiters are connections that wait in read(), without keepalive.
type waiters struct {
	s      *scene
	opened int

	mu   sync.Mutex // guards all following fields
	errs []error    // of the reads that have ended
	last time.Time  // when the last one ended
}

func (w *waiters) open(from *lab.Host, addr netip.Addr, port uint16) {
	w.s.t.Helper()
	c, err := from.Dial(w.s.t.Context(), "tcp", netip.AddrPortFrom(addr, port).String())
	w.s.NoError(err)
	w.s.t.Cleanup(func() { c.Close() })
	w.s.NoError(c.(*net.TCPConn).SetKeepAlive(false))
	w.opened++
	go func() {
		_, err := io.ReadFull(c, make([]byte, 1))
		w.mu.Lock()
		defer w.mu.Unlock()
		w.errs, w.last = append(w.errs, err), time.Now()
	}()
}

// ended is met when so many reads have ended, each by a reset.
func (w *waiters) ended(n int) condition {
	return condition{fmt.Sprintf("%d of %d connections to be reset", n, w.opened), func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		for _, err := range w.errs {
			if !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, syscall.ECONNABORTED) {
				return err
			}
		}
		if len(w.errs) != n {
			return fmt.Errorf("%d", len(w.errs))
		}
		return nil
	}}
}

// areReset requires that all connections are reset, and logs how long after the owner's release.
func (w *waiters) areReset(owner *lab.Process) {
	w.s.t.Helper()
	w.s.await(w.ended(w.opened))
	w.s.await(mentions(owner, "released the address"))
	released := logged(owner, "released the address")
	w.s.t.Logf("%d connections were reset %v after the release", w.opened, w.last.Sub(released[len(released)-1].Time()))
	w.s.Empty(logged(owner, "could not reset all connections"))
}

// waitingAt connects a remote client, and a program of the owner itself, to the address.
func (s *scene) waitingAt(owner *lab.Host, port uint16) *waiters {
	s.t.Helper()
	w := &waiters{s: s}
	w.open(s.Client, s.vip, port)
	w.open(owner, s.vip, port)
	return w
}

// successorWait is how long after its release a process that ends waits for a new owner, to reset the connections.
const successorWait = time.Second

// takenOverInTime waits until next has the address of a process that has ended, which must have waited for that.
func (s *scene) takenOverInTime(old, next *lab.Process) {
	s.t.Helper()
	s.await(s.ownedBy(next.Host))
	releases := logged(old, "released the address")
	s.NotEmpty(releases)
	if mentioned(old, "resetting connections") < len(releases) {
		released := releases[len(releases)-1].Time()
		s.missed(old.Host.Name+" to hear of the new owner", released, released.Add(successorWait))
	}
}

// TestResetConnections moves the address by a request, by a stop and by the loss of the session.
func TestResetConnections(t *testing.T) {
	t.Parallel()
	for _, f := range families {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			tries(t, func(t *testing.T) { resetInThreeWays(newSceneOfFamily(t, sharedLab(t), f)) })
		})
	}
}

func resetInThreeWays(s *scene) {
	h1, h2 := s.Servers[0], s.Servers[1]
	procs := s.startOn(withReset, h1, h2)
	port, others := s.idleServer(h1), &waiters{s: s}
	others.open(s.Client, h1.Addr, port)
	others.open(s.Client, h1.Addr6, port)

	w := s.waitingAt(h1, port)
	s.succeed(h1, "release", s.vip.String())
	w.areReset(procs[0])
	s.await(s.ownedBy(h2))

	w = s.waitingAt(h2, s.idleServer(h2))
	s.stop(procs[1])
	s.takenOverInTime(procs[1], procs[0])
	w.areReset(procs[1])

	w = s.waitingAt(h1, port) // the listener has survived
	next := s.startStandby(h2, withReset)
	s.await(mentions(next, "another node holds the lock")) // a new process leaves any other free lock alone
	s.holds(w.ended(0))
	s.destroySession()
	s.await(ended(procs[0]))
	s.takenOverInTime(procs[0], next)
	w.areReset(procs[0])
	s.holds(others.ended(0))
}

// TestConnectionsSurvive has the address return before another host had it, and then move without reset_connections.
func TestConnectionsSurvive(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	h1, h2 := s.Servers[0], s.Servers[1]
	p := s.startOn(withReset, h1)[0]
	s.startStandby(h2, config{})
	w := s.waitingAt(h1, s.idleServer(h1))
	s.put(pinKey(s.vip), "-")
	s.await(s.unbound())
	s.put(pinKey(s.vip), h1.Name)
	s.await(s.ownedBy(h1))
	s.pass(calm)
	s.holds(w.ended(0))

	s.put(pinKey(s.vip), h2.Name)
	w.areReset(p)
	s.await(s.ownedBy(h2))
	w = s.waitingAt(h2, s.idleServer(h2))
	s.put(pinKey(s.vip), h1.Name)
	s.await(s.ownedBy(h1))
	s.pass(calm)
	s.holds(w.ended(0))
}

// TestResetTenThousand moves the address without connections, and back with that many. It logs both gaps. It stops no
// agent, because a busy machine may need longer than a stop allows.
func TestResetTenThousand(t *testing.T) {
	const servers, each = 4, 2500
	for _, f := range families {
		t.Run(f.name, func(t *testing.T) {
			s := newSceneOfFamily(t, sharedLab(t), f)
			h1, h2 := s.Servers[0], s.Servers[1]
			procs := s.startOn(withReset, h1, h2)
			s.put(pinKey(s.vip), h2.Name)
			s.await(s.ownedBy(h2))
			t.Log("without connections:", s.client.Report())

			w := &waiters{s: s}
			for range servers {
				port := s.idleServer(h2)
				for range each {
					w.open(s.Client, s.vip, port)
				}
			}
			s.restartClient()
			s.await(s.ownedBy(h2))
			s.put(pinKey(s.vip), h1.Name)
			w.areReset(procs[1])
			s.await(s.ownedBy(h1))
		})
	}
}

// TestResetUnderSystemd stops the unit as it is shipped, whose sandbox must allow the reset.
func TestResetUnderSystemd(t *testing.T) {
	t.Parallel()
	if lab.Nested() {
		t.Skip("systemd needs the machine's own root: it makes control groups")
	}
	l := ownLab(t, lab.ClusterConfig{})
	tries(t, func(t *testing.T) { resetUnderSystemd(newDualScene(t, l)) })
}

func resetUnderSystemd(s *scene) {
	h1, h2 := s.Servers[0], s.Servers[1]
	b := s.bootShipped(h1, s.hcl(withReset))
	s.await(s.allOn(h1, s.vips...))
	next := s.startStandby(h2, withReset)
	w, port := &waiters{s: s}, s.idleServer(h1)
	for _, vip := range s.vips {
		w.open(s.Client, vip, port)
		w.open(h1, vip, port)
	}
	began := time.Now()
	b.does("systemctl", "stop", unit)
	stopped := time.Now()
	s.await(inState(next, "active"))
	if log := b.journal("debug"); strings.Count(log, "resetting connections") < len(s.vips) {
		s.NotContains(log, "could not reset")
		s.missed(h1.Name+" to hear of the new owner", began, stopped)
	}
	s.await(w.ended(w.opened))
	s.NotContains(b.journal("warning"), "could not reset")
}
