package limits

// Connections that are harder to reset: those of the new owner, and those behind a stateful firewall.

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// manyWaiters is enough that chance does not reset all, if each has a chance of one in two.
const manyWaiters = 40

// dropFromAddress has a host drop the packets from the address that match a rule, at a hook of its firewall.
func dropFromAddress(s *scene.Scene, h *lab.Host, hook, rule string) {
	s.T.Helper()
	table, family := fmt.Sprintf("table inet reset%d", s.HTTPPort), "ip6"
	if s.VIP.Is4() {
		family = "ip"
	}
	s.NoError(h.Filter(s.T.Context(), fmt.Sprintf(
		"%s {\n chain c {\n type filter hook %s priority 0; %s saddr %s %s drop\n }\n}\n", table, hook, family, s.VIP, rule)))
	s.T.Cleanup(func() { s.NoError(h.Filter(context.Background(), "delete "+table+"\n")) })
}

// TestResetOfAllClients has connections wait on a client and on the next owner, both of which drop invalid packets.
func TestResetOfAllClients(t *testing.T) {
	t.Parallel()
	w := scene.OwnLab(t, lab.Clients.Cluster()) // connection tracking would slow other tests' hosts down
	for _, f := range scene.Families {
		t.Run(f.Name, func(t *testing.T) { resetsAllClients(scene.NewOfFamily(t, w, f), scene.WithReset) })
		t.Run(f.Name+" with max_arp_rate", func(t *testing.T) {
			s := behindInspection(scene.NewOfFamily(t, w, f))
			resetsAllClients(s.Scene, scene.Config{VIP: scene.WithReset.VIP, Env: scene.Capped.Env})
			s.Empty(s.ports.Shut(), "ports that were shut down")
		})
	}
	// This bind changes no route of the main table, so the new owner's sockets keep theirs.
	t.Run("IPv6 with a prefix length", func(t *testing.T) {
		resetsAllClients(scene.NewOfFamily(t, w, scene.IPv6), scene.Config{VIP: scene.WithReset.VIP, Suffix: "/64"})
	})
}

func resetsAllClients(s *scene.Scene, c scene.Config) {
	h1, h2 := s.Servers[0], s.Servers[1]
	procs := s.StartOn(c, h1, h2)
	port, remote, local := s.Services.IdleServer(h1), &scene.Waiters{Scene: s}, &scene.Waiters{Scene: s}
	dropFromAddress(s, s.Client, "input", "ct state invalid") // as ufw does
	dropFromAddress(s, h2, "input", "ct state invalid")
	dropFromAddress(s, h1, "output", "tcp flags rst") // only the ACKs may help, not an RST of a destroyed socket
	for range manyWaiters {
		remote.Open(s.Client, s.VIP, port)
		local.Open(h2, s.VIP, port)
	}
	s.Store.Put(scene.PinKey(s.VIP), h2.Name)
	s.Await(s.OwnedBy(h2))
	fresh := echoing(s, h2)
	for who, w := range map[string]*scene.Waiters{"the client": remote, "the new owner": local} {
		reset := w.Ended(manyWaiters)
		reset.Expected += " on " + who
		s.Comes(2*scene.Slack, reset)
	}
	s.Pass(scene.Calm / 2) // for the second round of ACKs
	fresh()
	for _, p := range procs {
		s.Empty(scene.Logged(p, "could not reset all connections"))
	}
}

// echoing connects the owner to the address, and returns a check that the connection works.
func echoing(s *scene.Scene, owner *lab.Host) (works func()) {
	s.T.Helper()
	l, err := owner.Listen("tcp", ":0")
	s.NoError(err)
	s.T.Cleanup(func() { l.Close() })
	client, err := owner.Dial(s.T.Context(), "tcp", netip.AddrPortFrom(s.VIP, l.Addr().(*net.TCPAddr).AddrPort().Port()).String())
	s.NoError(err)
	server, err := l.Accept()
	s.NoError(err)
	s.T.Cleanup(func() { client.Close(); server.Close() })
	return func() {
		s.T.Helper()
		_, err := client.Write([]byte{1})
		s.NoError(err)
		_, err = io.ReadFull(server, make([]byte, 1))
		s.NoError(err)
	}
}
