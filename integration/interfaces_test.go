package integration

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
)

// TestInterfaces changes the interfaces of running hosts. It leaves the lab unfit for others.
func TestInterfaces(t *testing.T) {
	l := ownLab(t, lab.Clients.Cluster())
	t.Run("deleted", func(t *testing.T) { interfaceDeleted(newSceneIn(t, l)) })
	t.Run("renamed", func(t *testing.T) { interfaceRenamed(newSceneIn(t, l)) })
	t.Run("secondaries", func(t *testing.T) { secondariesRemoved(newSceneIn(t, l)) })
	t.Run("bridged", func(t *testing.T) { interfaceBridged(newSceneIn(t, l)) })
}

// An address by name and one by subnet are on a macvlan, which all hosts lose. The one on eth0 stays.
func interfaceDeleted(s *scene) {
	named, bySubnet := addr(10, 99, 0, 100), addr(10, 99, 0, 101)
	hcl := s.hcl(config{}) + block(named, `interface = "mv0"`) + block(bySubnet)
	hosts := s.Servers[:2]
	s.addMacvlans(hosts...)
	procs := s.startWith(hcl, hosts...)
	s.await(s.servedOn("mv0", named, bySubnet))
	owner := s.owner()
	events := s.monitor(owner)

	for _, p := range procs {
		s.ip(p.Host, "link del mv0")
	}
	for _, p := range procs {
		s.await(s.ineligibleOn(p.Host, `no such interface: \"mv0\"`))
		s.await(s.ineligibleOn(p.Host, "mv0 is gone"))
	}
	late := s.startWith(hcl, s.Servers[2])[0]
	s.await(s.ineligibleOn(late.Host, `no such interface: \"mv0\"`))

	s.addMacvlans(late.Host)
	s.await(s.servedOn("mv0", named, bySubnet))
	s.addMacvlans(hosts...)
	for _, h := range hosts {
		s.await(s.memberWith(h, named, 100))
		s.await(s.memberWith(h, bySubnet, 100))
	}
	s.owns(owner)
	s.holds(removed(events, s.vip, false))
	s.running(append(procs, late)...)

	s.stop(late)
	s.ip(late.Host, "link del mv0")
	none := s.startFrom(late.Host, s.configure(late.Host, s.head(config{})+block(named, `interface = "mv0"`)+block(bySubnet)))
	s.exits(none, 1, soon)
	s.Contains(none.String(), "existing interfaces")
}

func interfaceRenamed(s *scene) {
	named, bySubnet, h1 := addr(10, 99, 0, 102), addr(10, 99, 0, 103), s.Servers[0]
	s.addMacvlans(h1)
	p := s.startWith(s.hcl(config{})+block(named, `interface = "mv0"`)+block(bySubnet), h1)[0]
	s.await(s.servedOn("mv0", named, bySubnet))

	s.t.Cleanup(func() { _ = h1.RemoveInterface("lan0") }) // after a failure
	s.ip(h1, "link set mv0 down", "link set mv0 name lan0", "link set lan0 up")
	s.await(s.servedOn("lan0", bySubnet))
	s.await(s.ineligibleOn(h1, "mv0 was renamed to lan0"))

	s.ip(h1, "link set lan0 down", "link set lan0 name mv0", "link set mv0 up")
	s.await(s.servedOn("mv0", named, bySubnet))
	s.running(p)
}

// The kernel removes all addresses of a subnet with the first one, which is another one after each move.
func secondariesRemoved(s *scene) {
	h1, h2 := s.Servers[0], s.Servers[1]
	hcl, vips := s.hcl(config{}), []netip.Addr{}
	for i := range byte(8) {
		vips = append(vips, addr(10, 98, 0, 1+i))
		hcl += fmt.Sprintf("vip \"%s/24\" { interface = \"eth0\" }\n", vips[i])
	}
	for _, conf := range []string{"all", "eth0"} {
		s.NoError(h1.SetSysctl("net/ipv4/conf/"+conf+"/promote_secondaries", "0"))
	}
	p := s.startWith(hcl, h1)[0]
	s.await(s.servedOn("eth0", vips...))
	s.startWith(hcl, h2)
	for range 6 {
		var first netip.Addr
		s.retry("the first address of the subnet", func() error {
			bound, err := h1.Bound()
			bound = slices.DeleteFunc(bound, func(a netip.Addr) bool { return !slices.Contains(vips, a) })
			if err != nil || len(bound) == 0 {
				return cmp.Or(err, errors.New("none"))
			}
			first = bound[0]
			return nil
		})
		s.succeed(h1, "move", first.String(), "-to="+h2.Name)
		s.await(s.servedOn("eth0", vips...))
	}
	s.running(p)
	s.NotZero(mentioned(p, "bound the address again"), "the kernel has removed none")
	s.Zero(mentioned(p, "another program"))
}

// Host after host, eth0 becomes the port of a bridge that gets its address.
func interfaceBridged(s *scene) {
	named := addr(10, 99, 0, 104)
	hcl := s.hcl(config{}) + block(named, `interface = "eth0"`)
	procs := s.startWith(hcl, s.Servers...)
	s.owner()
	for _, h := range s.Servers {
		own := netip.PrefixFrom(h.Addr, lab.Subnet.Bits()).String()
		s.ip(h, "link add br0 address "+h.MAC.String()+" type bridge", "link set br0 up", "link set eth0 master br0",
			"addr del "+own+" dev eth0", "addr add "+own+" dev br0", "route replace default via "+s.Gateway.Addr.String())
		s.await(s.ineligibleOn(h, "eth0 is a port of the bridge br0, which takes all its frames: name the bridge"))
		s.await(logs(s.instanceOn(h), "found the interface", 1))
	}
	s.await(s.servedOn("br0", s.vip))
	_, r := s.lockOf(s.vip)
	s.await(condition{"the client to reach " + r.Node, func() error { return s.client.CheckAnsweredBy(s.host(r.Node)) }})

	s.configure(procs[0].Host, strings.Replace(hcl, `"eth0"`, `"br0"`, 1))
	s.signal(procs[0], syscall.SIGHUP)
	s.await(s.servedOn("br0", s.vip, named))
	s.running(procs...)
}

// ip runs commands of iproute2 on a host.
func (s *scene) ip(h *lab.Host, commands ...string) {
	s.t.Helper()
	for _, c := range commands {
		_, err := h.Run(s.t.Context(), lab.Command{Args: strings.Fields("ip " + c)})
		s.NoError(err)
	}
}

// addMacvlans gives hosts an interface mv0 in 10.99.0.0/24, until the end of the test.
func (s *scene) addMacvlans(hosts ...*lab.Host) {
	s.t.Helper()
	for _, h := range hosts {
		s.ip(h, "link add mv0 link eth0 type macvlan mode bridge", fmt.Sprintf("addr add 10.99.0.%d/24 dev mv0", h.Addr.As4()[3]), "link set mv0 up")
		// Else both interfaces would answer for the addresses of either.
		s.NoError(h.SetSysctl("net/ipv4/conf/all/arp_ignore", "1"))
		s.t.Cleanup(func() { _ = h.RemoveInterface("mv0") }) // the test itself may have done so
	}
}

// startWith starts instances with a configuration, and waits until each is a member.
func (s *scene) startWith(hcl string, hosts ...*lab.Host) (procs []*lab.Process) {
	s.t.Helper()
	for _, h := range hosts {
		procs = append(procs, s.startFrom(h, s.configure(h, hcl)))
		s.await(s.memberOn(h))
	}
	return procs
}

// servedOn is met when the record of each address names an interface, and its owner has the address there.
func (s *scene) servedOn(ifname string, vips ...netip.Addr) condition {
	return condition{fmt.Sprintf("%v to be served on %s", vips, ifname), func() error {
		for _, vip := range vips {
			pair, r, err := s.lock(vip)
			if err != nil {
				return err
			}
			if pair == nil || pair.Session == "" || !r.settled() || r.Interface != ifname {
				return fmt.Errorf("%s has the record %+v", vip, r)
			}
			out, err := s.host(r.Node).Run(s.t.Context(), lab.Command{Args: []string{"ip", "addr", "show", "dev", ifname, "to", vip.String()}})
			if err != nil || len(out) == 0 {
				return cmp.Or(err, fmt.Errorf("%s is not bound on %s", vip, r.Node))
			}
		}
		return nil
	}}
}

// ineligibleOn is met when the member key of a host has a reason with this text, as JSON writes it.
func (s *scene) ineligibleOn(h *lab.Host, reason string) condition {
	return condition{fmt.Sprintf("%s to be ineligible: %s", h.Name, reason), func() error {
		pair, err := s.read(memberKey(h))
		switch {
		case err != nil || pair == nil:
			return cmp.Or(err, errors.New("no member key"))
		case !strings.Contains(string(pair.Value), reason):
			return fmt.Errorf("its member key %s", pair.Value)
		}
		return nil
	}}
}
