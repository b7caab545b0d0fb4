package consul

import (
	"context"
	"net"
	"net/http/httptrace"
	"net/netip"
	"time"
)

// Settings are those of an agent that matter to floating addresses. One that it does not report is zero.
type Settings struct {
	Version string
	// Remote is the agent's address if it is on another host, and otherwise empty.
	Remote string
	// Bind is its bind_addr, and Advertise the address that it was given or has chosen.
	Bind, Advertise netip.Addr
	// Dev: it runs with -dev, and keeps no state.
	Dev bool
	// SessionTTLMin and ElectionTimeout, a second times raft_multiplier, count only on a server.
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

// traceRemote returns a context whose request sets remote to its peer's address, if that is on another host.
func traceRemote(ctx context.Context, remote *string) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) {
		if !onThisHost(got.Conn) {
			*remote = got.Conn.RemoteAddr().String()
		}
	}})
}

// onThisHost reports whether conn has not left the host: a connection to one of
// the host's own addresses comes from the same address.
func onThisHost(conn net.Conn) bool {
	remote, ok := conn.RemoteAddr().(*net.TCPAddr)
	if !ok {
		return true // a unix socket
	}
	local, ok := conn.LocalAddr().(*net.TCPAddr)
	return remote.IP.IsLoopback() || ok && remote.IP.Equal(local.IP)
}
