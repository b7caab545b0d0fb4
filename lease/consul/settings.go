package consul

import (
	"context"
	"net"
	"net/http/httptrace"
	"net/netip"
	"slices"
	"time"
)

// Settings are the settings of a Consul agent that matter to floating addresses. A setting that the agent does not report is
// zero.
type Settings struct {
	Version string
	// Remote is the agent's address if that is another host's or a virtual IP (see [Client.SetFloating]), and otherwise empty.
	Remote string
	// Bind is the agent's bind_addr, and Advertise is the address that it advertises, whether configured or chosen by itself.
	Bind, Advertise netip.Addr
	// Dev says that the agent runs with -dev, and so keeps no state.
	Dev bool
	// SessionTTLMin and ElectionTimeout count only on a server. ElectionTimeout is one second times raft_multiplier.
	SessionTTLMin, ElectionTimeout time.Duration
}

// debugConfig is the agent's effective configuration. Consul may change it in any release, so a setting of
// another type must not fail the request.
type debugConfig map[string]any

func (d debugConfig) settings(version, remote string) Settings {
	return Settings{
		Version: version, Remote: remote, Bind: d.addr("BindAddr"), Advertise: d.addr("AdvertiseAddrLAN"), Dev: d["DevMode"] == true,
		SessionTTLMin: d.duration("SessionTTLMin"), ElectionTimeout: d.duration("ConsulRaftElectionTimeout"),
	}
}

func (d debugConfig) addr(key string) netip.Addr {
	text, _ := d[key].(string)
	addr, _ := netip.ParseAddr(text)
	return addr
}

func (d debugConfig) duration(key string) time.Duration {
	text, _ := d[key].(string)
	duration, _ := time.ParseDuration(text)
	return duration
}

// KnownAgent returns the latest result of [Client.Agent], or nil before the first, and a channel that closes
// at the next. It sends no request. The caller must not change the result.
func (c *Client) KnownAgent() (*Agent, <-chan struct{}) { return c.agent.Get() }

// SetFloating tells the client which addresses of this host are virtual IPs. A Consul agent that is reached at a virtual IP
// counts as remote, because the next request may reach another host. It is safe for concurrent use, and floating must be so
// too.
func (c *Client) SetFloating(floating func(netip.Addr) bool) { c.floating.Store(&floating) }

// traceRemote returns a context whose request sets remote to its peer's address, if that is on another host.
func (c *Client) traceRemote(ctx context.Context, remote *string) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) {
		if !c.onThisHost(got.Conn, net.InterfaceAddrs) {
			*remote = got.Conn.RemoteAddr().String()
		}
	}})
}

// onThisHost reports whether conn leads to an address that stays on this host. A connection to the host's own address comes
// from that same address, unless it goes to a secondary address. So only a secondary address needs hostAddrs, which lists the
// host's addresses.
func (c *Client) onThisHost(conn net.Conn, hostAddrs func() ([]net.Addr, error)) bool {
	remote, ok := conn.RemoteAddr().(*net.TCPAddr)
	if !ok || remote.IP.IsLoopback() { // a unix socket has no TCP address
		return true
	}
	if floating := c.floating.Load(); floating != nil && (*floating)(remote.AddrPort().Addr().Unmap().WithZone("")) {
		return false
	}
	if local, ok := conn.LocalAddr().(*net.TCPAddr); ok && remote.IP.Equal(local.IP) {
		return true
	}
	own, _ := hostAddrs() // without the host's addresses, the agent counts as remote, which is the safe side
	return slices.ContainsFunc(own, func(a net.Addr) bool {
		subnet, ok := a.(*net.IPNet)
		return ok && subnet.IP.Equal(remote.IP)
	})
}
