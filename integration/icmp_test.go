package integration

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

const dropsPings = "a host drops or limits ICMP pings"

// pingRules apply a rule to the pings of all but the lab's client.
const pingRules = `table inet pings {
	chain in {
		type filter hook input priority 0
		ip saddr %s accept
		ip6 saddr %s accept
		icmp type echo-request jump echo
		icmpv6 type echo-request jump echo
	}
	chain echo {
		%s
	}
}
`

// filterPings gives the hosts and the gateway a firewall until the end of the test.
func (s *scene) filterPings(rule string) {
	s.t.Helper()
	for _, h := range append(slices.Clone(s.Servers), s.Gateway) {
		s.NoError(h.Filter(s.t.Context(), fmt.Sprintf(pingRules, s.Client.Addr, s.Client.Addr6, rule)))
		s.t.Cleanup(func() { s.NoError(h.Filter(context.Background(), "delete table inet pings\n")) })
	}
}

// newDualScene prepares a scene with an address of each family.
func newDualScene(t *testing.T, l *lab.Lab) *scene {
	t.Helper()
	n := int(addresses.Add(1))
	return newSceneWith(t, l, everyAddress, ipv4.addr(n), ipv6.addr(n))
}

// TestICMPFiltered expects that firewalls cause no takeover and delay none. The agents and the doctor name them.
func TestICMPFiltered(t *testing.T) {
	for _, name := range variants("limited", "dropped", "dropped for floating addresses") {
		runTries(t, name, func(t *testing.T) {
			s := newDualScene(t, sharedLabOf(t, lab.Clients))
			procs := s.startAll(config{})
			owner, standby := procs[0].Host, procs[1].Host
			tenure := s.tenure(procs[0])
			s.filterPings(map[string]string{
				"limited":                        "limit rate over 5/second drop",
				"dropped":                        "drop",
				"dropped for floating addresses": fmt.Sprintf("ip daddr %s drop\nip6 daddr %s drop", s.vips[0], s.vips[1]),
			}[name])
			s.doctorFindsFilter(standby, owner)
			tenure.unbroken()

			next := s.instanceOn(s.replaced(syscall.SIGKILL))
			s.await(tells(next, "no station has the address", `"proof":"answer"`))
			warnings := slices.DeleteFunc(next.Entries(), func(e lab.Entry) bool {
				return !strings.HasPrefix(e.Message(), dropsPings) || e.Get("host") != owner.Addr.String()
			})
			s.Len(warnings, 1, "warnings about %s", owner.Name)
			s.await(s.allBound())
			s.stolenFromDead()
		})
	}
}

// statefulRules pass pings, and of the replies only those that connection tracking expects.
const statefulRules = `table inet stateful {
	chain in {
		type filter hook input priority 0
		ct state established,related accept
		icmp type echo-reply drop
		icmpv6 type echo-reply drop
	}
}
`

// TestStatefulFirewall expects that the host check hears the replies to its pings behind such a firewall.
func TestStatefulFirewall(t *testing.T) {
	runTries(t, "all hosts", func(t *testing.T) {
		s := newDualScene(t, sharedLabOf(t, lab.Clients))
		for _, h := range s.Servers {
			s.NoError(h.Filter(t.Context(), statefulRules))
			t.Cleanup(func() { s.NoError(h.Filter(context.Background(), "delete table inet stateful\n")) })
		}
		s.startAll(config{})
		next := s.instanceOn(s.replaced(syscall.SIGKILL))
		s.await(s.allBound())
		s.False(slices.ContainsFunc(next.Entries(), func(e lab.Entry) bool { return strings.HasPrefix(e.Message(), dropsPings) }))
		s.stolenFromDead()
	})
}

// doctorFindsFilter requires that the doctor on a host warns of the owner's firewall in both families. If it pings too
// slowly, it stays within a limit.
func (s *scene) doctorFindsFilter(on, owner *lab.Host) {
	s.t.Helper()
	began := time.Now()
	report, _ := on.Run(s.t.Context(), lab.Command{Args: []string{s.ConsulVIP, "doctor", "-config=" + s.configure(on, s.hcl(config{}))}})
	for _, at := range []string{owner.Addr.String(), "fe80:"} {
		if !regexp.MustCompile(`warning +icmp +` + owner.Name + ` at ` + at + `.* drops or limits ICMP`).Match(report) {
			s.t.Logf("%s", report)
			s.missed("the doctor to exceed the limit of "+owner.Name+" at "+at, began, time.Now())
		}
	}
}

// answerRules pass a percentage of a host's ARP replies and neighbor advertisements, and all to the lab's observer.
const answerRules = `table netdev answers {
	chain out {
		type filter hook egress device eth0 priority 0
		ether daddr %s accept
		arp operation reply numgen random mod 100 >= %[2]d drop
		icmpv6 type nd-neighbor-advert numgen random mod 100 >= %[2]d drop
	}
}
`

// TestARPLostWhilePingsPass kills an owner whose answers get lost, as behind a policer. Its kernel keeps the addresses
// for some seconds, and the scene's observer would see a second owner.
func TestARPLostWhilePingsPass(t *testing.T) {
	s := newDualScene(t, sharedLabOf(t, lab.Clients))
	s.startAll(config{})
	for _, percent := range variants(0, 50) {
		old := s.owner()
		s.NoError(old.Filter(t.Context(), fmt.Sprintf(answerRules, s.Observer.MAC, percent)))
		func() {
			defer func() { s.NoError(old.Filter(context.Background(), "delete table netdev answers\n")) }()
			s.killed(old)
		}()
		s.startStandby(old, config{})
	}
}

// TestBesideReleaseWithoutPings kills an owner of one version, and then ends the host of its successor, which has
// the other version.
func TestBesideReleaseWithoutPings(t *testing.T) {
	old := releasedBinary(t, "6525974")
	for _, name := range variants("old first", "new first") {
		t.Run(name, func(t *testing.T) {
			s := newDualScene(t, sharedLabOf(t, lab.Clients))
			bins := map[string][2]string{"old first": {old, s.ConsulVIP}, "new first": {s.ConsulVIP, old}}[name]
			start := func(i int) *lab.Process {
				h := s.Servers[i]
				p := s.startAs(h, lab.Command{Args: []string{bins[i], "agent", "-config=" + s.configure(h, s.hcl(config{}))}})
				s.await(s.memberOn(h))
				return p
			}
			first := start(0)
			s.await(s.allOn(first.Host, s.vips...))
			second := start(1)
			s.killed(first.Host)
			s.await(tells(second, "no station has the address", `"proof":"answer"`))
			start(0)
			s.restartClient()
			s.stolenFromDead()
			s.await(s.allOn(first.Host, s.vips[0]))
		})
	}
}
