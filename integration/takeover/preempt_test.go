package takeover

import (
	"fmt"
	"os"
	"syscall"
	"testing"

	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestPreempt starts an instance of a better priority. It gets the address, and
// gives it back when it stops.
func TestPreempt(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	preempt := func(priority int) scene.Config {
		return scene.Config{VIP: fmt.Sprintf("  priority = %d\n  preempt = true", priority)}
	}
	low := s.StartOn(preempt(200), s.Servers[0])[0]
	high := s.Start(s.Servers[1], preempt(50))
	s.Await(s.OwnedBy(high.Host))
	s.Running(low)
	s.Stop(high)
	s.Await(s.OwnedBy(low.Host))
}

// TestPrioritySignals raises and lowers the priority of one instance, and with it
// moves the address.
func TestPrioritySignals(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	preempt := scene.Config{VIP: "preempt = true"}
	h1, h2 := s.Servers[0], s.Servers[1]
	s.StartOn(preempt, h1)
	p := s.Start(h2, preempt)
	s.Await(s.Store.MemberWith(h2, s.VIP, 100))
	send := func(signal os.Signal, priority int) {
		t.Helper()
		s.Signal(p, signal)
		s.Await(s.Store.MemberWith(h2, s.VIP, priority))
	}
	send(syscall.SIGUSR1, 99)
	s.Await(s.OwnedBy(h2))
	send(syscall.SIGUSR2, 100)
	send(syscall.SIGUSR2, 101)
	s.Await(s.OwnedBy(h1))

	// A new configuration does not undo the signals.
	s.Configure(h2, s.HCL(scene.Config{VIP: preempt.VIP + "\npriority = 90"}))
	send(syscall.SIGHUP, 91)
	s.Await(s.OwnedBy(h2))
	s.Traffic.Seen(h1, h2, h1, h2)
}
