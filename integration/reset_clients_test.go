package integration

// Connections that are harder to reset: those of the new owner, and those behind a stateful firewall.

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// manyWaiters is enough that chance does not reset all, if each has a chance of one in two.
const manyWaiters = 40

// dropFromAddress has a host drop the packets from the address that match a rule, at a hook of its firewall.
func (s *scene) dropFromAddress(h *lab.Host, hook, rule string) {
	s.t.Helper()
	table, family := fmt.Sprintf("table inet reset%d", s.httpPort), "ip6"
	if s.vip.Is4() {
		family = "ip"
	}
	s.NoError(h.Filter(s.t.Context(), fmt.Sprintf(
		"%s {\n chain c {\n type filter hook %s priority 0; %s saddr %s %s drop\n }\n}\n", table, hook, family, s.vip, rule)))
	s.t.Cleanup(func() { s.NoError(h.Filter(context.Background(), "delete "+table+"\n")) })
}

// TestResetOfAllClients has connections wait on a client and on the next owner, both of which drop invalid packets.
func TestResetOfAllClients(t *testing.T) {
	t.Parallel()
	w := ownLab(t, lab.Clients.Cluster()) // connection tracking would slow other tests' hosts down
	for _, f := range families {
		t.Run(f.name, func(t *testing.T) { resetsAllClients(newSceneOfFamily(t, w, f), withReset) })
		t.Run(f.name+" with max_arp_rate", func(t *testing.T) {
			s := newSceneOfFamily(t, w, f).behindInspection()
			resetsAllClients(s.scene, config{vip: withReset.vip, env: capped.env})
			s.Empty(s.ports.Shut(), "ports that were shut down")
		})
	}
	// This bind changes no route of the main table, so the new owner's sockets keep theirs.
	t.Run("IPv6 with a prefix length", func(t *testing.T) {
		resetsAllClients(newSceneOfFamily(t, w, ipv6), config{vip: withReset.vip, suffix: "/64"})
	})
}

func resetsAllClients(s *scene, c config) {
	h1, h2 := s.Servers[0], s.Servers[1]
	procs := s.startOn(c, h1, h2)
	port, remote, local := s.idleServer(h1), &waiters{s: s}, &waiters{s: s}
	s.dropFromAddress(s.Client, "input", "ct state invalid") // as ufw does
	s.dropFromAddress(h2, "input", "ct state invalid")
	s.dropFromAddress(h1, "output", "tcp flags rst") // only the ACKs may help, not an RST of a destroyed socket
	for range manyWaiters {
		remote.open(s.Client, s.vip, port)
		local.open(h2, s.vip, port)
	}
	s.put(pinKey(s.vip), h2.Name)
	s.await(s.ownedBy(h2))
	fresh := s.echoing(h2)
	for who, w := range map[string]*waiters{"the client": remote, "the new owner": local} {
		reset := w.ended(manyWaiters)
		reset.expected += " on " + who
		s.comes(2*slack, reset)
	}
	s.pass(calm / 2) // for the second round of ACKs
	fresh()
	for _, p := range procs {
		s.Empty(logged(p, "could not reset all connections"))
	}
}

// echoing connects the owner to the address, and returns a check that the connection works.
func (s *scene) echoing(owner *lab.Host) (works func()) {
	s.t.Helper()
	l, err := owner.Listen("tcp", ":0")
	s.NoError(err)
	s.t.Cleanup(func() { l.Close() })
	client, err := owner.Dial(s.t.Context(), "tcp", netip.AddrPortFrom(s.vip, l.Addr().(*net.TCPAddr).AddrPort().Port()).String())
	s.NoError(err)
	server, err := l.Accept()
	s.NoError(err)
	s.t.Cleanup(func() { client.Close(); server.Close() })
	return func() {
		s.t.Helper()
		_, err := client.Write([]byte{1})
		s.NoError(err)
		_, err = io.ReadFull(server, make([]byte, 1))
		s.NoError(err)
	}
}
