package takeover

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

const (
	// stallTime is long enough for every link to count as a dead end.
	stallTime = 5 * time.Second
	// stallLimit is how long after a stall an address may be down, or have two owners.
	stallLimit = 500 * time.Millisecond
)

// TestStall stalls the whole switch, and then only the owner's port. Each time Consul returns later than the wire. There is
// an address of each family with each on_outage.
func TestStall(t *testing.T) {
	scene.Tries(t, func(t *testing.T) {
		var vips []netip.Addr
		blocks, modes := "", map[netip.Addr]string{}
		for _, mode := range []string{"release", "keep", "failover"} {
			for _, vip := range []netip.Addr{scene.IPv4.Next(), scene.IPv6.Next()} {
				vips, blocks = append(vips, vip), blocks+scene.Block(vip, fmt.Sprintf("on_outage = %q", mode))
				modes[vip] = mode
			}
		}
		s := scene.NewWith(t, scene.SharedLabOf(t, lab.Clients), 20*time.Millisecond, vips...)
		hcl, owner := s.Head(scene.Config{})+blocks, s.Servers[0]
		procs := s.StartWith(hcl, owner)
		s.Await(s.ServesAll(owner))
		procs = append(procs, s.StartWith(hcl, s.Servers[1:]...)...)
		clients, err := s.Client.NewClients(20*time.Millisecond, vips...)
		s.NoError(err)
		defer clients.Stop()
		s.OwnerHeard()

		switchStalls(s, owner, clients)
		ownerIsReplaced(s, owner, clients)
		s.Running(procs...)
		for _, vip := range vips {
			s.Await(movedFromDeadHost(s, vip, owner, modes[vip]))
		}
	})
}

// movedFromDeadHost is met if an address's history has only its first owner and one takeover from that host. With "failover", the
// successor does not wait for a Consul that takes over 50 ms, as it does on a busy machine. It then gets the lock afterwards.
func movedFromDeadHost(s *scene.Scene, vip netip.Addr, owner *lab.Host, mode string) scene.Condition {
	type event struct{ From, To, Cause string }
	next := s.Addresses.Hosts()[vip]
	return scene.Expect(fmt.Sprintf("the history to show one takeover of %s", vip), func() error {
		out := s.CLI.Succeed(next, "history", "-json", vip.String())
		var events []event
		s.NoError(json.Unmarshal([]byte(out), &events))
		want := []event{{"", owner.Name, "vacant"}, {owner.Name, next.Name, "dead-host"}}
		if mode == "failover" && strings.Contains(out, "taken over without the lock") {
			want = append(want, event{next.Name, next.Name, "outage"})
		}
		if !slices.Equal(events, want) {
			return errors.New(out)
		}
		return nil
	})
}

func switchStalls(s *scene.Scene, owner *lab.Host, clients *lab.ClientGroup) {
	events := s.Addresses.Monitor(owner)
	reconnect := dropRPC(s, s.Servers...)
	s.T.Cleanup(func() { s.NoError(s.SetSwitch(true)) })
	s.NoError(s.SetSwitch(false))
	began := time.Now()
	s.Pass(stallTime)
	for _, h := range s.Servers { // an agent counts no silence while its own timers are late
		if scene.Mentioned(s.InstanceOn(h), "hears neither the gateway nor another member") == 0 {
			s.Missed(h.Name+" to find that its link is a dead end", began, time.Now())
		}
	}
	s.IP(s.Client, "neigh flush dev eth0") // as after a longer stall; the client asks again only a second later
	s.Pass(100 * time.Millisecond)
	s.NoError(s.SetSwitch(true))
	back := time.Now()
	s.Await(scene.Expect("all addresses to answer", func() error {
		for i, c := range clients.All {
			if owned := c.Report().Owned; len(owned) == 0 || owned[len(owned)-1].Last.Before(back) {
				return fmt.Errorf("no answer from %s", s.VIPs[i])
			}
		}
		return nil
	}))
	s.T.Logf("all addresses answer %v after the switch", time.Since(back))
	if time.Since(back) > stallLimit {
		s.Missed("all addresses to answer", back, time.Now())
	}
	reconnect()
	for _, h := range s.Servers {
		s.AwaitWithin(time.Minute, s.CLI.StatusSays(h, owner.Name))
		s.Await(scene.Logs(s.InstanceOn(h), "this host hears others again", 1))
	}
	for _, vip := range s.VIPs {
		s.Holds(scene.Removed(events, vip, false))
	}
}

func ownerIsReplaced(s *scene.Scene, owner *lab.Host, clients *lab.ClientGroup) {
	reconnect := dropRPC(s, owner)
	s.T.Cleanup(func() { s.NoError(owner.SetPort(true)) })
	s.NoError(owner.SetPort(false))
	s.Pass(stallTime)
	s.Await(s.Addresses.EveryBound("a successor beside the owner", func(_ netip.Addr, hosts []*lab.Host) bool { return len(hosts) == 2 }))
	successors := []*lab.Process{s.Addresses.Monitor(s.Servers[1]), s.Addresses.Monitor(s.Servers[2])}
	back := time.Now()
	s.NoError(owner.SetPort(true))
	s.Excused = func(d lab.Double) bool { return scene.Ran(back, d.At) < stallLimit }
	s.Await(s.Addresses.AllOnOthers(owner))
	s.T.Logf("one owner %v after the return", time.Since(back))
	reconnect()
	s.AwaitWithin(time.Minute, scene.InState(s.InstanceOn(owner), "standby"))
	for i, vip := range s.VIPs {
		next := s.Addresses.Hosts()[vip]
		s.Await(scene.Expect("the client to reach "+next.Name, func() error { return clients.All[i].CheckAnsweredBy(next) }))
		for _, events := range successors {
			s.Holds(scene.Removed(events, vip, false))
		}
		if vip.Is4() { // with IPv6, the kernel's answer to a probe looks like an announcement
			s.Equal([]string{owner.Name, next.Name}, lab.HostsOf(s.Wire.Announced(vip)), "hosts that have announced %s", vip)
		}
	}
}

// dropRPC cuts hosts off from Consul's servers. Their gossip goes on, so that their sessions survive.
func dropRPC(s *scene.Scene, hosts ...*lab.Host) (reconnect func()) {
	const rules = `table inet lab {
		chain in { type filter hook input priority 0; tcp sport 8300 drop; }
		chain out { type filter hook output priority 0; tcp dport 8300 drop; }
	}
	`
	for _, h := range hosts {
		s.NoError(h.Filter(s.T.Context(), rules))
	}
	reconnect = sync.OnceFunc(func() {
		for _, h := range hosts {
			s.NoError(h.Heal(context.Background()))
		}
	})
	s.T.Cleanup(reconnect)
	return reconnect
}
