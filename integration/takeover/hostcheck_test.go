package takeover

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

const (
	// hearLimit is how long an owner that comes back may take until it has heard that
	// another host took its address.
	hearLimit = time.Second
	// lastQuestion is when the host check asks a silent host for the last time. A host that misses it is dead.
	lastQuestion = config.DefaultHostCheckPause - config.DefaultHostCheckInterval
)

// noteOf is what the status says of an address that was taken from a host.
func noteOf(victim *lab.Host) string {
	return fmt.Sprintf("taken over from %s: host did not answer", victim.Name)
}

// noted is met when the status says so of the address.
func noted(s *scene.Scene, by *lab.Host, note string, want bool) scene.Condition {
	return scene.Expect(fmt.Sprintf("status to say %q: %t", note, want), func() error {
		r, err := s.CLI.StatusRow(by)
		if err == nil && strings.Contains(r.Text("note"), note) != want {
			err = fmt.Errorf("%v", r)
		}
		return err
	})
}

// inLayouts runs a test in each layout.
func inLayouts(t *testing.T, test func(t *testing.T, s *scene.Scene)) {
	t.Helper()
	for _, w := range lab.Worlds {
		scene.RunTries(t, string(w), func(t *testing.T) { test(t, scene.NewIn(t, scene.SharedLabOf(t, w))) })
	}
}

// TestHostDeath ends the owner's host. Another one has its address long before Consul
// ends the session.
func TestHostDeath(t *testing.T) {
	inLayoutsAndFamilies(t, func(_ *testing.T, s *scene.Scene) {
		procs := s.StartOn(scene.Config{}, s.Ranked(false)...)
		victim, witness := procs[0].Host, procs[1].Host
		s.UseServerBut(victim)
		s.OwnerHeard()
		s.Faults.Dies(victim)
		next := s.TakenOver(victim)
		s.Await(noted(s, witness, noteOf(victim), true))
		s.T.Logf("%v without an answer, then by %s", s.Pinger.Report().Longest().Length(), next.Name)
		s.Traffic.GapsBelow(scene.QuickEnough)
		s.Traffic.Seen(victim, next)
		s.Running(procs[1:]...)
	})
}

// TestLeaderDeath ends the owner's host while it is Consul's leader too. The address is
// taken when there is another leader.
func TestLeaderDeath(t *testing.T) {
	s := scene.New(t)
	procs := s.StartOn(scene.Config{}, s.Ranked(true)...)
	victim := procs[0].Host
	s.UseServerBut(victim)
	s.OwnerHeard()
	s.Faults.Dies(victim)
	next := s.TakenOver(victim)
	s.Await(noted(s, procs[1].Host, noteOf(victim), true))
	s.T.Logf("%v without an answer", s.Pinger.Report().Longest().Length())
	s.Traffic.Seen(victim, next)
}

// TestHostDeathManyAddresses ends a host that has a hundred addresses of each family.
func TestHostDeathManyAddresses(t *testing.T) {
	s := scene.NewWith(t, scene.SharedLabOf(t, lab.Clients), 100*time.Millisecond, scene.Hundreds(14)...)
	procs := s.StartAll(scene.Config{})
	s.Await(s.Addresses.AllOn(procs[0].Host, s.VIPs...))
	s.Pass(scene.Calm)
	began := time.Now()
	s.Faults.Dies(procs[0].Host)
	s.Await(scene.Expect("the two others to have all addresses", func() error {
		bound, err := s.Addresses.Bound()
		for _, vip := range s.VIPs {
			if err == nil && !slices.ContainsFunc(bound[vip], func(h *lab.Host) bool { return h != procs[0].Host }) {
				err = fmt.Errorf("%s on %v", vip, scene.Names(bound[vip]))
			}
		}
		return err
	}))
	t.Logf("all on other hosts after %v", time.Since(began))
	s.Running(procs[1:]...)
}

// TestHostStalled stops the owner's host for so long that another one takes its address.
// That happens once: the host that comes back neither exits nor takes it back.
func TestHostStalled(t *testing.T) {
	inLayoutsAndFamilies(t, func(t *testing.T, s *scene.Scene) {
		procs := s.StartOn(scene.Config{}, s.Ranked(false)...)
		p := procs[0]
		s.UseServerBut(p.Host)
		s.OwnerHeard()
		before, _ := s.Store.LockOf(s.VIP)
		next, back := stalledAndTaken(s, p.Host)
		s.Await(scene.Tells(p, next.Name, "did not answer"))
		s.Await(noted(s, p.Host, noteOf(p.Host), true))
		s.Await(scene.InState(p, "standby"))
		s.Await(s.Store.MemberOn(p.Host))
		s.Pass(scene.Calm)
		s.Running(procs...)
		s.Owns(next)
		after, _ := s.Store.LockOf(s.VIP)
		s.Equal(before.LockIndex+1, after.LockIndex, "times that the lock was acquired")
		for _, d := range s.Wire.Doubles() {
			t.Logf("two answers %v after the host was back", d.At.Sub(back))
		}
	})
}

// stalledAndTaken stops a host for 200 ms longer than the host check bears. Another one must take its address. It returns
// that one, and when the host was back. From then on, and until it has had time to hear,
// two hosts may answer.
func stalledAndTaken(s *scene.Scene, h *lab.Host) (next *lab.Host, back time.Time) {
	s.T.Helper()
	s.Excused = func(d lab.Double) bool { return d.At.After(back) && scene.Ran(back, d.At) < hearLimit }
	began := time.Now()
	s.NoError(h.Stall())
	s.Pass(config.DefaultHostCheckPause + 200*time.Millisecond)
	back = time.Now()
	s.NoError(h.Resume())
	s.Pass(scene.Calm)
	next = s.Owner()
	if next == h {
		s.MissedTakeover(began, back)
	}
	return next, back
}

// TestTwoHosts ends one of two hosts. With a gateway, the other one is sure that itself is
// heard and takes the address. Without one, it cannot be: it waits for Consul, and says at
// the start that it will.
func TestTwoHosts(t *testing.T) {
	inLayoutsAndFamilies(t, func(_ *testing.T, s *scene.Scene) {
		procs := s.StartOn(scene.Config{}, s.Ranked(false)[:2]...)
		victim, other := procs[0].Host, procs[1].Host
		s.UseServerBut(victim)
		s.OwnerHeard()
		if s.Gateway == nil {
			s.Await(scene.Tells(procs[1], "witness"))
		}
		s.Faults.Dies(victim)
		s.TakenOver(victim)
		s.Holds(noted(s, other, noteOf(victim), s.Gateway != nil))
		s.Traffic.Seen(victim, other)
	})
}

// TestHostCheckOff has the death of a host wait for Consul where the check is off.
func TestHostCheckOff(t *testing.T) {
	s := scene.NewWithClients(t)
	procs := s.StartAll(scene.Config{VIP: "host_check { misses = 0 }"})
	victim := procs[0].Host
	s.Pass(scene.Calm)
	var next *lab.Host
	s.Traffic.QuietWhile(s.Traffic.Meter(), "host death", eventFrames, func() {
		s.Faults.Dies(victim)
		next = s.TakenOver(victim)
	})
	s.Holds(noted(s, next, noteOf(victim), false))
	s.Greater(s.Pinger.Report().Longest().Length(), scene.QuickEnough, "time without an answer")
}

// TestProofWithoutAnswers kills an owner whose host cannot prove by an answer that it has
// let go: it has no address of its own there, or its kernel answers no ARP. The successor
// waits for silence, and says so.
func TestProofWithoutAnswers(t *testing.T) {
	for name, tt := range map[string]struct {
		family  scene.Family
		vip     string
		silence func(s *scene.Scene, h *lab.Host)
	}{
		"no address of its own": {scene.IPv4, "", takeOwnAddress},
		// A host check that has heard some requests of the owner's process would take the lock without a proof.
		"arp_ignore=8": {scene.IPv4, "host_check { misses = 0 }", func(s *scene.Scene, h *lab.Host) {
			const ignore = "net/ipv4/conf/eth0/arp_ignore"
			s.NoError(h.SetSysctl(ignore, "8"))
			s.T.Cleanup(func() { s.NoError(h.SetSysctl(ignore, "0")) })
		}},
		"no link-local address": {scene.IPv6, "", func(s *scene.Scene, h *lab.Host) {
			local := netip.PrefixFrom(h.LinkLocal(), 64)
			s.NoError(h.RemoveAddress("eth0", local))
			s.T.Cleanup(func() { s.NoError(h.AddAddress("eth0", local)) })
		}},
	} {
		t.Run(name, func(t *testing.T) {
			s := scene.NewOfFamily(t, scene.SharedLabOf(t, lab.Clients), tt.family)
			h := s.Servers[0]
			tt.silence(s, h)
			s.Store.Put(scene.PinKey(s.VIP), h.Name) // or a host without the subnet would hand the address over
			// Without answers, only announcements tell the client where the address is.
			procs := s.StartAll(scene.Config{VIP: "interface = \"eth0\"\n" + tt.vip})
			s.NoError(procs[0].Kill())
			s.Store.Remove(scene.PinKey(s.VIP))
			next := s.TakenOver(h)
			s.Await(scene.Tells(s.InstanceOn(next), "silence"))
			s.T.Log(s.Pinger.Report())
		})
	}
}

// takeOwnAddress removes a host's own address of eth0 until the end of the test. Its
// floating addresses stay reachable.
func takeOwnAddress(s *scene.Scene, h *lab.Host) {
	s.T.Helper()
	route := func(operation string) {
		s.T.Helper()
		_, err := h.Run(context.Background(), lab.Command{Args: []string{"ip", "route", operation, lab.Subnet.String(), "dev", "eth0", "metric", "5"}})
		s.NoError(err)
	}
	s.NoError(h.RemoveAddress("eth0", netip.PrefixFrom(h.Addr, lab.Subnet.Bits())))
	route("add")
	s.T.Cleanup(func() {
		s.NoError(h.AddAddress("eth0", netip.PrefixFrom(h.Addr, lab.Subnet.Bits())))
		route("replace") // the kernel has removed it with the last address of the link
		route("del")
		s.NoError(h.SetLink("eth0", true)) // restores the default route
	})
}

// inLayoutsAndFamilies runs a test in each layout, and with an IPv6 address in the one that
// is common.
func inLayoutsAndFamilies(t *testing.T, test func(t *testing.T, s *scene.Scene)) {
	t.Helper()
	inLayouts(t, test)
	scene.RunTries(t, string(lab.Clients)+", "+scene.IPv6.Name, func(t *testing.T) {
		test(t, scene.NewOfFamily(t, scene.SharedLabOf(t, lab.Clients), scene.IPv6))
	})
}
