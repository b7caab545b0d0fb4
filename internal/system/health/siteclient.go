package health

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"sync/atomic"

	"github.com/consul-vip/consul-vip/config"
)

// A siteClient sends the requests of an http check, and chooses their TLS name. It is safe for concurrent use.
type siteClient struct {
	check    config.Check
	dial     Dial
	trusted  authorities
	byHeader atomic.Bool // a handshake has succeeded with the Host header as its name
}

// get sends a request. With tls_skip_verify, the Host header is the only TLS name: a handshake with another one could
// succeed at another site behind the same proxy. Otherwise TLS falls back on that header, in two cases:
//   - TLS sends no IP address as a name (RFC 6066), and a server such as Caddy then has no certificate. The header comes
//     second, because the certificate may be for the IP address alone.
//   - Apache completes the handshake for its first site, and answers 421 to a request for another one.
//
// A server logs each such detour, so a header that has worked comes first. Only a certificate for other names leads back to
// the URL's host. After any other failure the site is down, and that host could reach another one.
func (c *siteClient) get(req *http.Request) (*http.Response, error) {
	host := req.URL.Hostname()
	site := (&url.URL{Host: req.Host}).Hostname()
	switch {
	case site == host || site == "":
		return c.getAs(req, host)
	case c.check.TLSSkipVerify:
		return c.getAs(req, site)
	case c.byHeader.Load():
		resp, err := c.getAs(req, site)
		if !errors.As(err, new(x509.HostnameError)) {
			return resp, err
		}
		c.byHeader.Store(false)
	}
	names := []string{host}
	if _, err := netip.ParseAddr(host); err == nil {
		names = append(names, site)
	}
	resp, err := c.getAs(req, names...)
	misdirected := err == nil && resp.StatusCode == http.StatusMisdirectedRequest && resp.StatusCode != c.check.ExpectStatus
	if !misdirected || resp.TLS == nil || resp.TLS.ServerName == site {
		return resp, err
	}
	_ = resp.Body.Close()
	return c.getAs(req, site)
}

// getAs sends a request on a new connection, and follows no redirect. A TLS handshake tries the names in order.
func (c *siteClient) getAs(req *http.Request, names ...string) (*http.Response, error) {
	var handshake *tls.ConnectionState // net/http does not see it through a writeFirst
	client := &http.Client{
		Transport: &http.Transport{
			DisableKeepAlives: true,
			DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := c.dial(ctx, network, address)
				if err != nil {
					return nil, err
				}
				return newWriteFirst(conn), nil
			},
			DialTLSContext: func(ctx context.Context, _, address string) (net.Conn, error) {
				conn, err := c.dialTLS(ctx, address, names)
				if err != nil {
					return nil, err
				}
				handshake = new(conn.ConnectionState())
				return newWriteFirst(conn), nil
			},
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	// This also ends a dial or a handshake. The transport would continue them after the run, and a service that hangs would
	// collect sockets.
	defer client.CloseIdleConnections()
	resp, err := client.Do(req)
	if err == nil {
		resp.TLS = handshake
	}
	return resp, err
}

// dialTLS connects with the first of the names whose handshake succeeds, or else returns the last error.
func (c *siteClient) dialTLS(ctx context.Context, address string, names []string) (conn *tls.Conn, err error) {
	host, _, _ := net.SplitHostPort(address) // net/http has made it
	for _, name := range names {
		conn, err = c.dialTrusted(ctx, address, name)
		if err == nil {
			c.byHeader.Store(name != host)
			break
		}
		if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" { // no name was sent
			break
		}
	}
	return conn, err
}

// dialTrusted connects with one TLS name. If the certificate is from an unknown CA, it looks whether the host trusts that CA by now.
func (c *siteClient) dialTrusted(ctx context.Context, address, name string) (*tls.Conn, error) {
	known := c.trusted.current()
	conn, err := c.handshake(ctx, address, name, known)
	if !errors.As(err, new(x509.UnknownAuthorityError)) {
		return conn, err
	}
	if fresh := c.trusted.refresh(); fresh != known {
		return c.handshake(ctx, address, name, fresh)
	}
	return nil, err
}

// handshake opens a TLS connection.
func (c *siteClient) handshake(ctx context.Context, address, name string, roots *x509.CertPool) (*tls.Conn, error) {
	conn, err := c.dial(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	secure := tls.Client(conn, &tls.Config{ServerName: name, RootCAs: roots, InsecureSkipVerify: c.check.TLSSkipVerify})
	if err := secure.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, err
	}
	return secure, nil
}
