package reset

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// host is a network namespace with a floating address, an address of its own and a listener.
type host struct {
	*testing.T
	vip, own netip.Addr
	lo       netlink.Link
	listener *net.TCPListener
}

// onHosts runs a test for each kind of socket.
func onHosts(t *testing.T, test func(h *host)) {
	for name, kind := range map[string]struct{ network, vip, own string }{
		"IPv4":        {"tcp4", "10.77.0.100", "10.77.0.11"},
		"IPv4-mapped": {"tcp", "10.77.0.100", "10.77.0.11"},
		"IPv6":        {"tcp", "fd77::100", "fd77::11"},
	} {
		t.Run(name, func(t *testing.T) {
			h := &host{T: t, vip: netip.MustParseAddr(kind.vip), own: netip.MustParseAddr(kind.own), lo: enterNamespace(t)}
			h.add(h.vip)
			h.add(h.own)
			var err error
			h.listener, err = net.ListenTCP(kind.network, &net.TCPAddr{Port: 5432})
			require.NoError(t, err)
			defer h.listener.Close()
			test(h)
		})
	}
}

// enterNamespace moves the test's goroutine to a new network namespace, and returns its loopback interface.
func enterNamespace(t *testing.T) netlink.Link {
	runtime.LockOSThread() // never unlocked: the thread ends with the test
	ns, err := netns.New()
	if errors.Is(err, unix.EPERM) {
		t.Skip("a network namespace needs root (CAP_SYS_ADMIN)")
	}
	require.NoError(t, err)
	t.Cleanup(func() { ns.Close() })
	lo, err := netlink.LinkByName("lo")
	require.NoError(t, err)
	require.NoError(t, netlink.LinkSetUp(lo))
	return lo
}

// add returns when the address is local. For IPv6, the kernel sees to that after its reply.
func (h *host) add(addr netip.Addr) {
	h.change(netlink.AddrAdd, addr)
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
		if routes, err := netlink.RouteGet(addr.AsSlice()); err == nil && routes[0].Type == unix.RTN_LOCAL {
			return
		}
		require.True(h, time.Now().Before(deadline), "no local route to %s", addr)
	}
}

func (h *host) change(do func(netlink.Link, *netlink.Addr) error, addr netip.Addr) {
	require.NoError(h, do(h.lo, &netlink.Addr{IPNet: netlink.NewIPNet(addr.AsSlice()), Flags: unix.IFA_F_NODAD}))
}

func (h *host) connect(from, to netip.Addr) (client, server *net.TCPConn) {
	client, err := net.DialTCP("tcp", &net.TCPAddr{IP: from.AsSlice()}, &net.TCPAddr{IP: to.AsSlice(), Port: 5432})
	require.NoError(h, err)
	server, err = h.listener.AcceptTCP()
	require.NoError(h, err)
	for _, c := range []*net.TCPConn{client, server} {
		require.NoError(h, c.SetDeadline(time.Now().Add(time.Minute)))
		h.Cleanup(func() { c.Close() })
	}
	return client, server
}

func (h *host) list() []Conn {
	conns, err := New().List(h.Context(), h.vip)
	require.NoError(h, err)
	return conns
}

func (h *host) destroy(conns []Conn) {
	err := New().Destroy(h.Context(), conns)
	if errors.Is(err, unix.EOPNOTSUPP) {
		h.Skip(err)
	}
	require.NoError(h, err)
}

// works requires that a connection carries data.
func (h *host) works(client, server *net.TCPConn) {
	_, err := client.Write([]byte{1})
	require.NoError(h, err)
	_, err = io.ReadFull(server, make([]byte, 1))
	require.NoError(h, err)
}

func TestDestroysOnlyConnectionsOfTheAddress(t *testing.T) {
	onHosts(t, func(h *host) {
		client, server := h.connect(h.vip, h.vip)
		otherClient, otherServer := h.connect(h.own, h.own)
		h.change(netlink.AddrDel, h.vip)
		conns := h.list()
		require.Len(h, conns, 2)
		h.destroy(conns)
		for _, c := range []*net.TCPConn{client, server} {
			_, err := c.Read(make([]byte, 1))
			assert.ErrorIs(h, err, unix.ECONNABORTED)
		}
		h.works(otherClient, otherServer)
	})
}

// The kernel looks up the listener in place of a connection that has ended.
func TestSparesListeners(t *testing.T) {
	onHosts(t, func(h *host) {
		bound, err := net.ListenTCP("tcp", &net.TCPAddr{IP: h.vip.AsSlice()})
		require.NoError(h, err)
		defer bound.Close()
		_, server := h.connect(h.own, h.vip)
		conns := h.list()
		require.Len(h, conns, 1)
		require.NoError(h, server.SetLinger(0))
		require.NoError(h, server.Close())
		h.destroy(conns)
		h.works(h.connect(h.own, h.vip))
	})
}

func TestPromptIsAnsweredAndHarmless(t *testing.T) {
	onHosts(t, func(h *host) {
		client, server := h.connect(h.own, h.vip)
		before := h.segmentsSent(client)
		for deadline := time.Now().Add(time.Minute); h.segmentsSent(client) == before; time.Sleep(10 * time.Millisecond) {
			require.True(h, time.Now().Before(deadline), "the peer does not answer")
			require.NoError(h, New().Prompt(h.Context(), h.list()))
		}
		h.works(client, server)
		h.works(server, client)
	})
}

// The previous owner is played by a server whose socket has vanished without a FIN or a reset.
func TestPromptClientsResetsOnlyDeadConnections(t *testing.T) {
	onHosts(t, func(h *host) {
		dead, server := h.connect(h.own, h.vip)
		raw, err := server.SyscallConn()
		require.NoError(h, err)
		require.NoError(h, raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_TCP, unix.TCP_REPAIR, 1) }))
		require.NoError(h, err)
		require.NoError(h, errors.Join(dead.SetKeepAlive(false), server.Close()))
		client, server := h.connect(h.own, h.vip)
		h.connect(h.vip, h.vip)
		h.connect(h.own, h.own)

		for range 2 { // random numbers may fall into the window
			n, err := New().PromptClients(h.Context(), h.vip)
			require.NoError(h, err)
			assert.Contains(h, []int{1, 2}, n, "connections from the host's own address to the floating one")
		}
		_, err = dead.Read(make([]byte, 1))
		assert.ErrorIs(h, err, unix.ECONNRESET)
		h.works(client, server)
		h.works(server, client)
	})
}

func (h *host) segmentsSent(c *net.TCPConn) uint32 {
	require.NoError(h, c.SetKeepAlive(false))
	raw, err := c.SyscallConn()
	require.NoError(h, err)
	var info *unix.TCPInfo
	require.NoError(h, raw.Control(func(fd uintptr) { info, err = unix.GetsockoptTCPInfo(int(fd), unix.SOL_TCP, unix.TCP_INFO) }))
	require.NoError(h, err)
	return info.Segs_out
}

func TestAnswersToDestroy(t *testing.T) {
	for _, fine := range []error{nil, unix.ENOENT, unix.ESTALE} {
		assert.NoError(t, destroyed(fine))
	}
	assert.EqualError(t, destroyed(unix.EOPNOTSUPP), "the kernel lacks CONFIG_INET_DIAG_DESTROY: operation not supported")
	assert.ErrorIs(t, destroyed(unix.EPERM), os.ErrPermission)
}

func TestEachGoesOnUntilTheContextEnds(t *testing.T) {
	calls := 0
	err := New().each(t.Context(), make([]Conn, 3), func(Conn) error {
		calls++
		if calls < 3 {
			return unix.ENETUNREACH
		}
		return nil
	})
	assert.EqualError(t, err, "2 of 3 connections: network is unreachable")

	ctx, cancel := context.WithCancel(t.Context())
	calls = 0
	err = New().each(ctx, make([]Conn, 3), func(Conn) error {
		calls++
		cancel()
		return nil
	})
	assert.ErrorIs(t, err, context.Canceled)
	assert.Equal(t, 1, calls)
}
