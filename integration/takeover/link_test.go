package takeover

import (
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/integration/scene"
)

const stolen = "lock taken from a host that does not answer"

// TestCarrierLost takes the owner's cable out. Its Consul is behind the same cable,
// so the others find out by themselves.
func TestCarrierLost(t *testing.T) {
	s := scene.New(t)
	procs := s.StartAll(scene.Config{})
	h1 := procs[0].Host
	s.ConsulServer = s.Cluster.Servers[1]
	s.Faults.Unplug(h1, "eth0")
	next := s.TakenOver(h1)
	s.NoError(h1.Plug("eth0"))
	s.ConsulReady()

	// The Consul server that comes back takes the others for failed and tells them
	// so. They may deny it too late for the session of the new owner.
	p := s.InstanceOn(next)
	s.Await(scene.Expect(next.Name+" to own the address, or to have ended", func() error {
		if !p.Running() {
			return nil
		}
		return s.OwnedBy(next).Seen()
	}))
	for _, p := range procs[1:] {
		if !p.Running() {
			s.Exits(p, 4, scene.Soon)
		}
	}
	s.Owner()
}

// TestCarrierLostTaken takes out the cable of the address alone: Consul is behind another
// one. Another host with a quick check finds out, and has the address before the owner hands it over. The
// address does not return with the cable.
func TestCarrierLostTaken(t *testing.T) {
	const handsOverAfter = 500 * time.Millisecond
	scene.Tries(t, func(t *testing.T) {
		s := scene.NewWithClients(t)
		procs := s.StartAll(scene.Config{VIP: "host_check { misses = 8 }"})
		h1 := procs[0].Host
		s.OwnerHeard()
		unplugged := time.Now()
		s.Faults.Unplug(h1, "eth0")
		next := s.TakenOver(h1)
		s.Await(scene.InState(s.InstanceOn(next), "active"))
		if scene.Mentioned(s.InstanceOn(next), stolen) == 0 {
			s.Missed(next.Name+" to steal the lock", unplugged, unplugged.Add(handsOverAfter))
		}
		s.Await(noted(s, next, noteOf(h1), true))

		s.NoError(h1.Plug("eth0"))
		s.Await(s.Store.MemberOn(h1))
		s.Pass(scene.Calm)
		s.Await(s.OwnedBy(next))
		s.Traffic.Seen(h1, next)
		s.Running(procs...)
	})
}

// TestCarrierLostHandsOver is the same with the default host check, which is slower: the owner hands over.
func TestCarrierLostHandsOver(t *testing.T) { scene.Tries(t, carrierLostHandsOver) }

func carrierLostHandsOver(t *testing.T) {
	s := scene.NewWithClients(t)
	procs := s.StartAll(scene.Config{})
	h1 := procs[0].Host
	s.Pass(scene.UnknownOwnerGone)
	unplugged := time.Now()
	s.Faults.Unplug(h1, "eth0")
	next := s.TakenOver(h1)
	s.Await(scene.InState(s.InstanceOn(next), "active"))
	if scene.Mentioned(s.InstanceOn(next), stolen) > 0 {
		s.Missed(h1.Name+" to hand the address over", unplugged, unplugged.Add(config.DefaultHostCheckPause))
	}
	s.Await(scene.Logs(procs[0], "lock transferred", 1))
	s.Holds(scene.Logs(s.InstanceOn(next), "no station has the address", 0))

	s.NoError(h1.Plug("eth0"))
	s.Await(s.Store.MemberOn(h1))
	s.Pass(scene.Calm)
	s.Await(s.OwnedBy(next))
	s.Traffic.Seen(h1, next)
	s.Running(procs...)
}
