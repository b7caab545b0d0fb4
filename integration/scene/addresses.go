package scene

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// Addresses reads in the hosts' kernels where a scene's addresses are bound.
type Addresses struct{ s *Scene }

// Bound returns which hosts have which of the addresses, by "ip address".
func (ad Addresses) Bound() (map[netip.Addr][]*lab.Host, error) {
	bound := make(map[netip.Addr][]*lab.Host)
	for _, h := range ad.s.Servers {
		addrs, err := h.Addresses(context.Background())
		if err != nil {
			return nil, err
		}
		for _, a := range addrs {
			if vip := a.Prefix.Addr(); slices.Contains(ad.s.VIPs, vip) {
				bound[vip] = append(bound[vip], h)
			}
		}
	}
	return bound, nil
}

// Hosts returns the only host that has each address, once there is one.
func (ad Addresses) Hosts() map[netip.Addr]*lab.Host {
	ad.s.T.Helper()
	hosts := make(map[netip.Addr]*lab.Host)
	ad.s.Await(ad.EveryBound("every address on one host", func(vip netip.Addr, on []*lab.Host) bool {
		if len(on) == 1 {
			hosts[vip] = on[0]
		}
		return len(on) == 1
	}))
	return hosts
}

// EveryBound is met when the hosts that have an address pass a test, for every
// address.
func (ad Addresses) EveryBound(expected string, test func(vip netip.Addr, hosts []*lab.Host) bool) Condition {
	return Expect(expected, func() error {
		bound, err := ad.Bound()
		if err != nil {
			return err
		}
		for _, vip := range ad.s.VIPs {
			if !test(vip, bound[vip]) {
				return fmt.Errorf("%s on %v", vip, Names(bound[vip]))
			}
		}
		return nil
	})
}

// Unbound is met when no host has any of the addresses.
func (ad Addresses) Unbound() Condition {
	return ad.EveryBound("every address on no host", func(_ netip.Addr, hosts []*lab.Host) bool { return len(hosts) == 0 })
}

// AllBound is met when each address is on exactly one host.
func (ad Addresses) AllBound() Condition {
	return ad.EveryBound("every address on one host", func(_ netip.Addr, hosts []*lab.Host) bool { return len(hosts) == 1 })
}

// AllOnOthers is met when each address is on exactly one host, and not on this.
func (ad Addresses) AllOnOthers(h *lab.Host) Condition {
	return ad.EveryBound("every address on one host other than "+h.Name, func(_ netip.Addr, hosts []*lab.Host) bool {
		return len(hosts) == 1 && hosts[0] != h
	})
}

// NotOn is met when a host has none of the addresses.
func (ad Addresses) NotOn(h *lab.Host) Condition {
	return ad.EveryBound("no address on "+h.Name, func(_ netip.Addr, hosts []*lab.Host) bool { return !slices.Contains(hosts, h) })
}

// AllOn is met when this host, and no other, has these addresses.
func (ad Addresses) AllOn(h *lab.Host, vips ...netip.Addr) Condition {
	return ad.EveryBound(fmt.Sprintf("%v on %s alone", vips, h.Name), func(vip netip.Addr, hosts []*lab.Host) bool {
		return !slices.Contains(vips, vip) || len(hosts) == 1 && hosts[0] == h
	})
}

// OnlyOn is met when a host has exactly these of the addresses.
func (ad Addresses) OnlyOn(h *lab.Host, vips ...netip.Addr) Condition {
	return ad.EveryBound(fmt.Sprintf("of all addresses %v on %s", vips, h.Name), func(vip netip.Addr, hosts []*lab.Host) bool {
		return slices.Contains(vips, vip) == slices.Contains(hosts, h)
	})
}

// Monitor starts to record the events about the addresses of a host. The host must
// have one of them: the owner refreshes its lifetime every second, so an event
// proves that the recording has begun.
func (ad Addresses) Monitor(h *lab.Host) *lab.Process {
	ad.s.T.Helper()
	p := ad.s.Launch(h, "ip monitor", lab.Command{Args: []string{"ip", "-oneline", "monitor", "address"}})
	ad.s.Await(Expect("a first event from the kernel of "+h.Name, func() error {
		for _, vip := range ad.s.VIPs {
			if len(eventsOf(p, vip)) > 0 {
				return nil
			}
		}
		return errors.New("none")
	}))
	return p
}

// eventsOf returns the lines about an address.
func eventsOf(events *lab.Process, vip netip.Addr) (lines []string) {
	for line := range strings.Lines(events.String()) {
		if strings.Contains(line, vip.String()+"/") {
			lines = append(lines, line)
		}
	}
	return lines
}

// Removed is met if an address was removed since monitor, or if it was not.
func Removed(events *lab.Process, vip netip.Addr, want bool) Condition {
	expected := fmt.Sprintf("%s removed from %s", vip, events.Host.Name)
	if !want {
		expected = fmt.Sprintf("%s never removed from %s", vip, events.Host.Name)
	}
	return Expect(expected, func() error {
		lines := eventsOf(events, vip)
		for _, line := range lines {
			if strings.HasPrefix(line, "Deleted") {
				if want {
					return nil
				}
				return errors.New(line)
			}
		}
		if want {
			return fmt.Errorf("the events %q", lines)
		}
		return nil
	})
}

// validLifetime finds the lifetime in an event.
var validLifetime = regexp.MustCompile(` valid_lft (\d+)sec`)

// lifetimes returns those that an address was given since monitor, after a zero.
func lifetimes(events *lab.Process, vip netip.Addr) []time.Duration {
	all := []time.Duration{0}
	for _, line := range eventsOf(events, vip) {
		if m := validLifetime.FindStringSubmatch(line); m != nil {
			seconds, _ := strconv.Atoi(m[1])
			all = append(all, time.Duration(seconds)*time.Second)
		}
	}
	return all
}

// LongestLifetime returns the longest lifetime that an address was given since monitor.
func LongestLifetime(events *lab.Process, vip netip.Addr) time.Duration {
	return slices.Max(lifetimes(events, vip))
}

// LatestLifetime returns the last of those lifetimes.
func LatestLifetime(events *lab.Process, vip netip.Addr) time.Duration {
	all := lifetimes(events, vip)
	return all[len(all)-1]
}
