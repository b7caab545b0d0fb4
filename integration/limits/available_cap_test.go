package limits

// Under max_arp_rate, what is over or concerns another address delays no takeover.

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// cappedTakeover is a generous time for a takeover under the cap that needs no proof by silence.
const cappedTakeover = 6 * time.Second

// TestCapDrainAfterADeath drains a host that has four addresses from a dead one, which may keep them and never returns.
func TestCapDrainAfterADeath(t *testing.T) {
	scene.NeedsLong(t)
	t.Parallel()
	s := scene.NewWith(t, scene.OwnLab(t, lab.Clients.Cluster()), scene.EveryAddress, scene.Addrs(15, 1, 4)...)
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	c, ports := scene.Config{Env: scene.Capped.Env, VIP: scene.KeepLine}, behindInspection(s).ports
	s.Start(h1, c)
	s.AwaitWithin(4*cappedProof, s.Addresses.AllOn(h1, s.VIPs...))
	s.StartInLine(c, h2, h3)
	s.Pass(scene.UnknownOwnerGone)
	s.Faults.Dies(h1)
	s.AwaitWithin(4*cappedProof, s.Addresses.AllOn(h2, s.VIPs...))
	s.Pass(scene.SessionTTL + scene.UnknownOwnerGone + scene.Slack) // until h1 is no member, and its lifetimes are over

	clients, err := s.Client.NewClients(scene.EveryAddress, s.VIPs...)
	s.NoError(err)
	defer clients.Stop()
	answered := func(h *lab.Host) {
		for _, client := range clients.All {
			s.AwaitWithin(4*cappedProof, scene.Expect(h.Name+" to answer", func() error { return client.CheckAnsweredBy(h) }))
		}
	}
	answered(h2)
	s.Store.Put(scene.DrainKey(h2.Name), "")
	answered(h3)
	for i, client := range clients.All {
		gap := client.Report().Longest()
		t.Logf("%s: %v without an answer", s.VIPs[i], gap.Length())
		assert.Less(s.T, scene.Ran(gap.From, gap.To), scene.LongestGap, "time without an answer from %s", s.VIPs[i])
	}
	s.Empty(ports.Shut(), "ports that were shut down")
}

// TestCapAfterAMemberHasLeft ends the owner's host when a fourth host has been gone for a while. Four members would
// have to share the cap in a rotation, where the host check gives no verdict.
func TestCapAfterAMemberHasLeft(t *testing.T) {
	scene.NeedsLong(t)
	t.Parallel()
	cluster := lab.Clients.Cluster()
	cluster.Hosts = 4
	s := scene.NewIn(t, scene.OwnLab(t, cluster))
	ports := behindInspection(s).ports
	procs := s.StartAll(scene.Capped)
	s.Stop(procs[3])
	s.Pass(scene.SessionTTL + 2*scene.Slack)
	s.Faults.Dies(procs[0].Host)
	s.TakenOver(procs[0].Host)
	s.Traffic.GapsBelow(cappedTakeover)
	s.Empty(ports.Shut(), "ports that were shut down")
}

// TestCapBesideAStranger kills an owner while its successor probes a stranger, whose address a service has asked for.
func TestCapBesideAStranger(t *testing.T) {
	scene.NeedsLong(t)
	t.Parallel()
	s := scene.NewIn(t, scene.OwnLab(t, lab.Clients.Cluster()))
	h1, h2 := s.Servers[0], s.Servers[1]
	c := scene.Config{Env: scene.Capped.Env}
	var procs []*lab.Process
	for _, h := range []*lab.Host{h1, h2} {
		procs = append(procs, s.Services.StartPool(h, c))
		s.Services.Register(h, "web", api.HealthPassing, scene.AddressTag(s.VIP))
		s.Await(s.Store.MemberOn(h))
		s.Await(s.OwnedBy(h1))
	}
	foreign := scene.IPv4.Next()
	s.NoError(s.Client.AddAddress("eth0", scene.PrefixOf(foreign)))
	s.Services.Register(h2, "typo", api.HealthPassing, scene.AddressTag(foreign))
	s.Await(scene.Tells(procs[1], "state changed", foreign.String(), `"state":"acquired"`))
	s.NoError(procs[0].Kill())
	s.TakenOver(h1)
	s.Traffic.GapsBelow(cappedTakeover) // the stranger's proof lasts for 30 s
}

// TestCapWithReset moves an address away from forty idle clients on the segment, whose MACs no host remembers.
func TestCapWithReset(t *testing.T) {
	scene.NeedsLong(t)
	t.Parallel()
	s := scene.NewIn(t, scene.OwnLab(t, lab.Clients.Cluster()))
	h1, h2 := s.Servers[0], s.Servers[1]
	s.StartOn(scene.Config{Env: scene.Capped.Env, VIP: scene.WithReset.VIP}, h1, h2)
	w, port := &scene.Waiters{Scene: s}, s.Services.IdleServer(h1)
	for _, client := range scene.Addrs(15, 100, 40) {
		s.NoError(s.Client.AddAddress("eth0", netip.PrefixFrom(client, client.BitLen())))
		s.IP(s.Client, fmt.Sprintf("route replace %s dev eth0 src %s", s.VIP, client))
		w.Open(s.Client, s.VIP, port)
	}
	s.IP(s.Client, fmt.Sprintf("route del %s", s.VIP))
	s.Pass(scene.UnknownOwnerGone)
	s.IP(h1, "neighbor flush to 10.77.15.0/24")

	m, began := s.Traffic.Meter(), time.Now()
	s.Traffic.QuietWhile(m, "a move", scene.InspectionLimit, func() {
		s.Store.Put(scene.PinKey(s.VIP), h2.Name)
		s.AwaitWithin(time.Duration(w.Opened)*time.Second+scene.Soon, w.Ended(w.Opened))
		t.Logf("%d connections were reset within %v", w.Opened, time.Since(began))
	})
	s.Owns(h2)
}
