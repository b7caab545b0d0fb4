package takeover

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestInterfaces changes the interfaces of running hosts. It leaves the lab unfit for others.
func TestInterfaces(t *testing.T) {
	l := scene.OwnLab(t, lab.Clients.Cluster())
	t.Run("second", func(t *testing.T) { secondInterface(scene.NewIn(t, l)) })
	t.Run("deleted", func(t *testing.T) { interfaceDeleted(scene.NewIn(t, l)) })
	t.Run("renamed", func(t *testing.T) { interfaceRenamed(scene.NewIn(t, l)) })
	t.Run("secondaries", func(t *testing.T) { secondariesRemoved(scene.NewIn(t, l)) })
	t.Run("bridged", func(t *testing.T) { interfaceBridged(scene.NewIn(t, l)) })
}

// Each host gets a macvlan in the address's subnet, as for containers. Then the agents are restarted.
func secondInterface(s *scene.Scene) {
	procs := s.StartOn(scene.Config{}, s.Servers[:2]...)
	for i, p := range procs {
		s.NoError(p.Host.SetSysctl("net/ipv4/conf/all/arp_filter", "1")) // else the observer sees two MACs
		s.IP(p.Host, "link add shim link eth0 type macvlan mode bridge", fmt.Sprintf("addr add 10.77.17.%d/16 dev shim", i+1), "link set shim up")
		s.T.Cleanup(func() {
			s.NoError(errors.Join(p.Host.RemoveInterface("shim"), p.Host.SetSysctl("net/ipv4/conf/all/arp_filter", "0")))
		})
	}
	for _, p := range procs {
		s.Stop(p)
		s.Await(scene.Mentions(s.StartStandby(p.Host, scene.Config{}), "chose one of several interfaces"))
		s.Await(servedOn(s, "eth0", s.VIP))
	}
	s.Await(s.OwnedBy(procs[0].Host))
}

// An address by name and one by subnet are on a macvlan, which all hosts lose. The one on eth0 stays.
func interfaceDeleted(s *scene.Scene) {
	named, bySubnet := scene.Addr(10, 99, 0, 100), scene.Addr(10, 99, 0, 101)
	hcl := s.HCL(scene.Config{}) + scene.Block(named, `interface = "mv0"`) + scene.Block(bySubnet)
	hosts := s.Servers[:2]
	addMacvlans(s, hosts...)
	procs := s.StartWith(hcl, hosts...)
	s.Await(servedOn(s, "mv0", named, bySubnet))
	owner := s.Owner()
	events := s.Addresses.Monitor(owner)

	for _, p := range procs {
		s.IP(p.Host, "link del mv0")
	}
	for _, p := range procs {
		s.Await(ineligibleOn(s, p.Host, `no such interface: \"mv0\"`))
		s.Await(ineligibleOn(s, p.Host, "mv0 is gone"))
	}
	late := s.StartWith(hcl, s.Servers[2])[0]
	s.Await(ineligibleOn(s, late.Host, `no such interface: \"mv0\"`))

	addMacvlans(s, late.Host)
	s.Await(servedOn(s, "mv0", named, bySubnet))
	addMacvlans(s, hosts...)
	for _, h := range hosts {
		s.Await(s.Store.MemberWith(h, named, 100))
		s.Await(s.Store.MemberWith(h, bySubnet, 100))
	}
	s.Owns(owner)
	s.Holds(scene.Removed(events, s.VIP, false))
	s.Running(append(procs, late)...)

	s.Stop(late)
	s.IP(late.Host, "link del mv0")
	none := s.StartFrom(late.Host, s.Configure(late.Host, s.Head(scene.Config{})+scene.Block(named, `interface = "mv0"`)+scene.Block(bySubnet)))
	s.Exits(none, 1, scene.Soon)
	s.Contains(none.String(), "existing interfaces")
}

func interfaceRenamed(s *scene.Scene) {
	named, bySubnet, h1 := scene.Addr(10, 99, 0, 102), scene.Addr(10, 99, 0, 103), s.Servers[0]
	addMacvlans(s, h1)
	p := s.StartWith(s.HCL(scene.Config{})+scene.Block(named, `interface = "mv0"`)+scene.Block(bySubnet), h1)[0]
	s.Await(servedOn(s, "mv0", named, bySubnet))

	s.T.Cleanup(func() { _ = h1.RemoveInterface("lan0") }) // after a failure
	s.IP(h1, "link set mv0 down", "link set mv0 name lan0", "link set lan0 up")
	s.Await(servedOn(s, "lan0", bySubnet))
	s.Await(ineligibleOn(s, h1, "mv0 was renamed to lan0"))

	s.IP(h1, "link set lan0 down", "link set lan0 name mv0", "link set mv0 up")
	s.Await(servedOn(s, "mv0", named, bySubnet))
	s.Running(p)
}

// The kernel removes all addresses of a subnet with the first one, which is another one after each move.
func secondariesRemoved(s *scene.Scene) {
	h1, h2 := s.Servers[0], s.Servers[1]
	hcl, vips := s.HCL(scene.Config{}), []netip.Addr{}
	for i := range byte(8) {
		vips = append(vips, scene.Addr(10, 98, 0, 1+i))
		hcl += fmt.Sprintf("vip \"%s/24\" { interface = \"eth0\" }\n", vips[i])
	}
	for _, conf := range []string{"all", "eth0"} {
		s.NoError(h1.SetSysctl("net/ipv4/conf/"+conf+"/promote_secondaries", "0"))
	}
	p := s.StartWith(hcl, h1)[0]
	s.Await(servedOn(s, "eth0", vips...))
	s.StartWith(hcl, h2)
	for range 6 {
		var first netip.Addr
		s.Retry("the first address of the subnet", func() error {
			bound, err := h1.Bound()
			bound = slices.DeleteFunc(bound, func(a netip.Addr) bool { return !slices.Contains(vips, a) })
			if err != nil || len(bound) == 0 {
				return cmp.Or(err, errors.New("none"))
			}
			first = bound[0]
			return nil
		})
		s.CLI.Succeed(h1, "move", first.String(), "-to="+h2.Name)
		s.Await(servedOn(s, "eth0", vips...))
	}
	s.Running(p)
	s.NotZero(scene.Mentioned(p, "bound the address again"), "the kernel has removed none")
	s.Zero(scene.Mentioned(p, "another program"))
}

// Host after host, eth0 becomes the port of a bridge that gets its address.
func interfaceBridged(s *scene.Scene) {
	named := scene.Addr(10, 99, 0, 104)
	hcl := s.HCL(scene.Config{}) + scene.Block(named, `interface = "eth0"`)
	procs := s.StartWith(hcl, s.Servers...)
	s.Owner()
	for _, h := range s.Servers {
		own := netip.PrefixFrom(h.Addr, lab.Subnet.Bits()).String()
		s.IP(h, "link add br0 address "+h.MAC.String()+" type bridge", "link set br0 up", "link set eth0 master br0",
			"addr del "+own+" dev eth0", "addr add "+own+" dev br0", "route replace default via "+s.Gateway.Addr.String())
		s.Await(ineligibleOn(s, h, "eth0 is a port of the bridge br0, which takes all its frames: name the bridge"))
		s.Await(scene.Logs(s.InstanceOn(h), "found the interface", 1))
	}
	s.Await(servedOn(s, "br0", s.VIP))
	_, r := s.Store.LockOf(s.VIP)
	s.Await(scene.Expect("the client to reach "+r.Node, func() error { return s.Pinger.CheckAnsweredBy(s.HostNamed(r.Node)) }))

	s.Configure(procs[0].Host, strings.Replace(hcl, `"eth0"`, `"br0"`, 1))
	s.Signal(procs[0], syscall.SIGHUP)
	s.Await(servedOn(s, "br0", s.VIP, named))
	s.Running(procs...)
}

// addMacvlans gives hosts an interface mv0 in 10.99.0.0/24, until the end of the test.
func addMacvlans(s *scene.Scene, hosts ...*lab.Host) {
	s.T.Helper()
	for _, h := range hosts {
		s.IP(h, "link add mv0 link eth0 type macvlan mode bridge", fmt.Sprintf("addr add 10.99.0.%d/24 dev mv0", h.Addr.As4()[3]), "link set mv0 up")
		// Else both interfaces would answer for the addresses of either.
		s.NoError(h.SetSysctl("net/ipv4/conf/all/arp_ignore", "1"))
		s.T.Cleanup(func() { _ = h.RemoveInterface("mv0") }) // the test itself may have done so
	}
}

// servedOn is met when the record of each address names an interface, and its owner has the address there.
func servedOn(s *scene.Scene, ifname string, vips ...netip.Addr) scene.Condition {
	return scene.Expect(fmt.Sprintf("%v to be served on %s", vips, ifname), func() error {
		for _, vip := range vips {
			pair, r, err := s.Store.Lock(vip)
			if err != nil {
				return err
			}
			if pair == nil || pair.Session == "" || !r.Settled() || r.Interface != ifname {
				return fmt.Errorf("%s has the record %+v", vip, r)
			}
			out, err := s.HostNamed(r.Node).Run(s.T.Context(), lab.Command{Args: []string{"ip", "addr", "show", "dev", ifname, "to", vip.String()}})
			if err != nil || len(out) == 0 {
				return cmp.Or(err, fmt.Errorf("%s is not bound on %s", vip, r.Node))
			}
		}
		return nil
	})
}

// ineligibleOn is met when the member key of a host has a reason with this text, as JSON writes it.
func ineligibleOn(s *scene.Scene, h *lab.Host, reason string) scene.Condition {
	return scene.Expect(fmt.Sprintf("%s to be ineligible: %s", h.Name, reason), func() error {
		pair, err := s.Store.Read(scene.MemberKey(h))
		switch {
		case err != nil || pair == nil:
			return cmp.Or(err, errors.New("no member key"))
		case !strings.Contains(string(pair.Value), reason):
			return fmt.Errorf("its member key %s", pair.Value)
		}
		return nil
	})
}
