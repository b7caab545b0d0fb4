package takeover

import (
	"errors"
	"net/netip"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestReconfigurationMovesNothing replays two activations by NetworkManager on the owner. TestNetworkManager of the
// platform area has the real one.
func TestReconfigurationMovesNothing(t *testing.T) {
	scene.Tries(t, func(t *testing.T) {
		s := scene.NewOfFamily(t, scene.SharedLabOf(t, lab.Clients), scene.IPv6)
		p := s.StartAll(scene.Config{})[0]
		s.OwnerHeard()
		session := s.Store.Session()
		for range 2 {
			replayActivation(s, p)
		}
		s.Pass(scene.Calm)
		s.Running(p)
		s.Await(s.OwnedBy(p.Host))
		s.Equal(session, s.Store.Session(), "the session that holds the lock")
		s.Traffic.Seen(p.Host)
		s.Contains([]int{1, 2}, len(scene.Logged(p, "another program removed the address, bound it again")), "reconfigurations")
	})
}

// replayActivation does to the owner's interface what "nmcli connection up" of NetworkManager 1.42 was seen to do with
// IPv6. That disables IPv6 for only a millisecond, which the agent meets now and then. Here it always does.
func replayActivation(s *scene.Scene, owner *lab.Process) {
	s.T.Helper()
	h := owner.Host
	rebinds := func() int {
		return scene.Mentioned(owner, "bound it again") + scene.Mentioned(owner, "bound the address again")
	}
	s.NoError(h.RemoveAddress("eth0", netip.PrefixFrom(h.Addr6, lab.Subnet6.Bits())))
	s.T.Cleanup(func() { s.NoError(h.SetLink("eth0", true)) }) // restores its own address
	const disable = "net/ipv6/conf/eth0/disable_ipv6"
	flush := func() { s.NoError(h.RemoveAddress("eth0", scene.PrefixOf(s.VIP))) }
	toggle := func() {
		s.NoError(h.SetSysctl(disable, "1"))
		time.Sleep(30 * time.Millisecond)
		s.NoError(h.SetSysctl(disable, "0"))
		s.NoError(h.SetLink("eth0", true))
	}
	for _, remove := range []func(){flush, flush, toggle} {
		before, began := rebinds(), time.Now()
		remove()
		left := func() bool { return scene.Mentioned(owner, "released the address") > 0 }
		s.Await(scene.Expect("the owner to bind the address again", func() error {
			if rebinds() > before || left() {
				return nil
			}
			return errors.New("no such line in its log")
		}))
		if left() {
			s.Missed("the owner to bind the address again", began, time.Now())
		}
	}
}
