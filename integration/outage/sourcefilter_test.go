package outage

// The port security of a hypervisor, and the kernel settings with which the copies of probes would do harm.

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestSourceFilter has a group of both families with each on_outage. The observer fails it if two hosts ever answer.
func TestSourceFilter(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"release", "keep", "failover"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			scene.Tries(t, func(t *testing.T) { behindASourceFilter(t, mode) })
		})
	}
}

func behindASourceFilter(t *testing.T, mode string) {
	s := scene.NewDual(t, scene.OwnLab(t, lab.Clients.Cluster()))
	s.NoError(s.SecurePorts(t.Context(), s.VIPs...))
	var fronts []*lab.Front
	for _, h := range s.Servers {
		fronts = append(fronts, s.Faults.Front(h))
	}
	startFailover(s, func(*lab.Host) string {
		return s.Head(s.Faults.ViaFront()) + scene.GroupBlock("web", fmt.Sprintf("on_outage = %q", mode), s.VIPs...)
	}, s.Servers...)
	owner, standby := s.Servers[0], s.Servers[1]
	for _, vip := range s.VIPs {
		s.Contains(s.CLI.Succeed(standby, "probe", vip.String()), owner.MAC.String())
	}
	if mode == "release" {
		found := s.CLI.Found(s.CLI.Doctor(standby), "probes", "warning")
		s.Contains(found.Found, "drops probes from 0.0.0.0")
		s.Contains(found.Cost, "does not find another machine")
	}

	owner = stopAndKill(s, owner)
	if mode != "release" {
		withoutLeader(fronts...)
		s.Pass(5 * time.Second) // the standbys poll the owner
		s.Holds(s.Addresses.AllOn(owner, s.VIPs...))
	}
	if mode != "keep" {
		failsOver(s, "the power loss", owner, s.Faults.PowerOff)
	}
	for _, p := range s.Instances {
		s.Zero(scene.Mentioned(p, "the network drops probes"))
	}
}

// stopAndKill stops the owner's agent, and then kills its successor's. Both start again. It returns the last owner.
func stopAndKill(s *scene.Scene, owner *lab.Host) *lab.Host {
	s.T.Helper()
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		p := s.InstanceOn(owner)
		owner = failsOver(s, signal.String(), owner, func(*lab.Host) { s.Signal(p, signal) })
		s.Await(scene.Ended(p))
		s.Restart(p.Host)
		knowEachOther(s)
	}
	return owner
}

func TestSourceFilterIsAddedLater(t *testing.T) {
	scene.NeedsLong(t)
	t.Parallel()
	scene.Tries(t, func(t *testing.T) {
		s := scene.NewIn(t, scene.OwnLab(t, lab.Clients.Cluster()))
		startBehindFronts(s, scene.Config{VIP: failoverLine}, s.Servers...)
		s.NoError(s.SecurePorts(t.Context(), s.VIP))
		s.Pass(time.Minute)
		stopAndKill(s, s.Servers[0])
	})
}

// TestWithoutASourceFilter has hosts that would answer a copy without having the address, and owners that would not answer it.
// The observer is misled in the same way, so the test reads the kernels.
func TestWithoutASourceFilter(t *testing.T) {
	t.Parallel()
	l := scene.OwnLab(t, lab.Clients.Cluster())
	const proxy = "forwarding=1 proxy_arp_pvlan=1"
	for _, tt := range []struct {
		name, settings string
		hosts          []*lab.Host
		vip            netip.Addr
		routes         []string
	}{
		{"proxy ARP on one host", proxy, l.Servers[1:2], scene.IPv4.Next(), nil},
		{"proxy ARP on all hosts", proxy, l.Servers, scene.IPv4.Next(), nil},
		{"arp_ignore and a routed address", "proxy_arp_pvlan=0 arp_ignore=2", l.Servers, scene.Addr(192, 0, 2, 100), nil},
		{"rp_filter and policy routing", "arp_ignore=0 rp_filter=1", l.Servers, scene.Addr(192, 0, 2, 101),
			[]string{"route replace default dev " + l.Servers[0].ConsulInterface + " table 100", "rule add from 192.0.2.101 table 100"}},
	} {
		scene.RunTries(t, tt.name, func(t *testing.T) {
			// This precedes the scene, whose observer would get answers from the proxies of the row before.
			for _, h := range tt.hosts {
				for setting := range strings.FieldsSeq(tt.settings) {
					name, value, _ := strings.Cut(setting, "=")
					require.NoError(t, h.SetSysctl("net/ipv4/conf/eth0/"+name, value))
				}
			}
			s := scene.NewWith(t, l, scene.EveryAddress, tt.vip)
			s.Excused = func(lab.Double) bool { return tt.settings == proxy }
			for _, h := range tt.hosts {
				s.IP(h, tt.routes...)
			}
			s.StartWith(s.HCL(scene.Config{VIP: failoverLine + "\ninterface = \"eth0\""}), s.Servers...)
			s.Await(s.Addresses.AllBound())
			for _, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM} {
				owner := s.Addresses.Hosts()[s.VIP]
				s.Signal(s.InstanceOn(owner), signal)
				s.Await(s.Addresses.EveryBound("a successor", func(_ netip.Addr, hosts []*lab.Host) bool {
					return slices.ContainsFunc(hosts, func(h *lab.Host) bool { return h != owner })
				}))
				s.Holds(s.Addresses.NotOn(owner))
			}
		})
	}
}
