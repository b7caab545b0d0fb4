package integration

// Under max_arp_rate, what is over or concerns another address delays no takeover.

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// cappedTakeover is a generous time for a takeover under the cap that needs no proof by silence.
const cappedTakeover = 6 * time.Second

// TestCapDrainAfterADeath drains a host that has four addresses from a dead one, which may keep them and never returns.
func TestCapDrainAfterADeath(t *testing.T) {
	needsLong(t)
	t.Parallel()
	s := newSceneWith(t, ownLab(t, lab.Clients.Cluster()), everyAddress, addrs(15, 1, 4)...)
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	c, ports := config{env: capped.env, vip: keepLine}, s.behindInspection().ports
	s.start(h1, c)
	s.awaitWithin(4*cappedProof, s.allOn(h1, s.vips...))
	s.startInLine(c, h2, h3)
	s.pass(unknownOwnerGone)
	s.dies(h1)
	s.awaitWithin(4*cappedProof, s.allOn(h2, s.vips...))
	s.pass(sessionTTL + unknownOwnerGone + slack) // until h1 is no member, and its lifetimes are over

	clients, err := s.Client.NewClients(everyAddress, s.vips...)
	s.NoError(err)
	defer clients.Stop()
	answered := func(h *lab.Host) {
		for _, client := range clients.All {
			s.awaitWithin(4*cappedProof, condition{h.Name + " to answer", func() error { return client.CheckAnsweredBy(h) }})
		}
	}
	answered(h2)
	s.put(drainKey(h2.Name), "")
	answered(h3)
	for i, client := range clients.All {
		gap := client.Report().Longest()
		t.Logf("%s: %v without an answer", s.vips[i], gap.Length())
		assert.Less(s.t, ran(gap.From, gap.To), longestGap, "time without an answer from %s", s.vips[i])
	}
	s.Empty(ports.Shut(), "ports that were shut down")
}

// TestCapAfterAMemberHasLeft ends the owner's host when a fourth host has been gone for a while. Four members would
// have to share the cap in a rotation, where the host check gives no verdict.
func TestCapAfterAMemberHasLeft(t *testing.T) {
	needsLong(t)
	t.Parallel()
	cluster := lab.Clients.Cluster()
	cluster.Hosts = 4
	s := newSceneIn(t, ownLab(t, cluster))
	ports := s.behindInspection().ports
	procs := s.startAll(capped)
	s.stop(procs[3])
	s.pass(sessionTTL + 2*slack)
	s.dies(procs[0].Host)
	s.takenOver(procs[0].Host)
	s.gapsBelow(cappedTakeover)
	s.Empty(ports.Shut(), "ports that were shut down")
}

// TestCapBesideAStranger kills an owner while its successor probes a stranger, whose address a service has asked for.
func TestCapBesideAStranger(t *testing.T) {
	needsLong(t)
	t.Parallel()
	s := newSceneIn(t, ownLab(t, lab.Clients.Cluster()))
	h1, h2 := s.Servers[0], s.Servers[1]
	c := config{env: capped.env, sessionTTL: defaultSessionTTL}
	var procs []*lab.Process
	for _, h := range []*lab.Host{h1, h2} {
		procs = append(procs, s.startPool(h, c))
		s.register(h, "web", api.HealthPassing, addressTag(s.vip))
		s.await(s.memberOn(h))
		s.await(s.ownedBy(h1))
	}
	foreign := ipv4.addr(int(addresses.Add(1)))
	s.NoError(s.Client.AddAddress("eth0", prefixOf(foreign)))
	s.register(h2, "typo", api.HealthPassing, addressTag(foreign))
	s.await(tells(procs[1], "state changed", foreign.String(), `"state":"acquired"`))
	s.NoError(procs[0].Kill())
	s.takenOver(h1)
	s.gapsBelow(cappedTakeover) // the stranger's proof lasts for 30 s
}

// TestCapWithReset moves an address away from forty idle clients on the segment, whose MACs no host remembers.
func TestCapWithReset(t *testing.T) {
	needsLong(t)
	t.Parallel()
	s := newSceneIn(t, ownLab(t, lab.Clients.Cluster()))
	h1, h2 := s.Servers[0], s.Servers[1]
	s.startOn(config{env: capped.env, vip: withReset.vip}, h1, h2)
	w, port := &waiters{s: s}, s.idleServer(h1)
	for _, client := range addrs(15, 100, 40) {
		s.NoError(s.Client.AddAddress("eth0", netip.PrefixFrom(client, client.BitLen())))
		s.ip(s.Client, fmt.Sprintf("route replace %s dev eth0 src %s", s.vip, client))
		w.open(s.Client, s.vip, port)
	}
	s.ip(s.Client, fmt.Sprintf("route del %s", s.vip))
	s.pass(unknownOwnerGone)
	s.ip(h1, "neighbor flush to 10.77.15.0/24")

	m, began := s.meter(), time.Now()
	s.quietWhile(m, "a move", inspectionLimit, func() {
		s.put(pinKey(s.vip), h2.Name)
		s.awaitWithin(time.Duration(w.opened)*time.Second+soon, w.ended(w.opened))
		t.Logf("%d connections were reset within %v", w.opened, time.Since(began))
	})
	s.owns(h2)
}
