package health

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"strings"

	"github.com/consul-vip/consul-vip/config"
)

// maxBody is how much of an answer is searched for the expected text, in bytes.
const maxBody = 64 << 10

// httpChecker gets a URL. Each run opens a new connection, so a service that accepts no
// connections is unfit.
func httpChecker(dial Dial, c config.Check) checker {
	return func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.HTTP, nil)
		if err != nil {
			return withoutSecrets(err)
		}
		req.Header.Set("User-Agent", "consul-vip")
		for name, value := range c.Header {
			if strings.EqualFold(name, "Host") {
				req.Host = value
				continue
			}
			req.Header.Set(name, value)
		}
		resp, err := getSite(dial, req, c)
		if wrong, ok := errors.AsType[x509.HostnameError](err); ok && wrong.Host != req.URL.Hostname() {
			return errors.New("tls: the certificate is not valid for the Host header") // a header's value is not published
		}
		if err != nil {
			return withoutSecrets(err)
		}
		defer resp.Body.Close()
		return verifyResponse(c, resp)
	}
}

// getSite sends a request. With tls_skip_verify, the Host header is the only TLS name: a handshake with another one could
// succeed at another site behind the same proxy. Otherwise TLS falls back on that header, in two cases:
//   - TLS sends no IP address as a name (RFC 6066), and a server such as Caddy then has no certificate. The header comes
//     second, because the certificate may be for the IP address alone.
//   - Apache completes the handshake for its first site, and answers 421 to a request for another one.
func getSite(dial Dial, req *http.Request, c config.Check) (*http.Response, error) {
	host, site := req.URL.Hostname(), (&url.URL{Host: req.Host}).Hostname()
	names := []string{host}
	if site == host || site == "" {
		return get(dial, req, names, c.TLSSkipVerify)
	}
	if c.TLSSkipVerify {
		return get(dial, req, []string{site}, true)
	}
	if _, err := netip.ParseAddr(host); err == nil {
		names = append(names, site)
	}
	resp, err := get(dial, req, names, false)
	misdirected := err == nil && resp.StatusCode == http.StatusMisdirectedRequest && resp.StatusCode != c.ExpectStatus
	if !misdirected || resp.TLS == nil || resp.TLS.ServerName == site {
		return resp, err
	}
	_ = resp.Body.Close()
	return get(dial, req, []string{site}, false)
}

// get sends a request on a new connection, and follows no redirect. A TLS handshake tries the names in order.
func get(dial Dial, req *http.Request, names []string, skipVerify bool) (*http.Response, error) {
	var handshake *tls.ConnectionState // net/http does not see it through a writeFirst
	client := &http.Client{
		Transport: &http.Transport{
			DisableKeepAlives: true,
			DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := dial(ctx, network, address)
				if err != nil {
					return nil, err
				}
				return newWriteFirst(conn), nil
			},
			DialTLSContext: func(ctx context.Context, _, address string) (net.Conn, error) {
				conn, err := dialTLS(ctx, dial, address, names, skipVerify)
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
func dialTLS(ctx context.Context, dial Dial, address string, names []string, skipVerify bool) (_ *tls.Conn, failed error) {
	for _, name := range names {
		conn, err := dial(ctx, "tcp", address)
		if err != nil {
			return nil, err
		}
		secure := tls.Client(conn, &tls.Config{ServerName: name, InsecureSkipVerify: skipVerify})
		failed = secure.HandshakeContext(ctx)
		if failed == nil {
			return secure, nil
		}
		_ = conn.Close()
	}
	return nil, failed
}

// statusError is the status of a response that does not pass. It leaves out the service's own words, which may quote the request.
type statusError int

func (s statusError) Error() string {
	return strings.TrimSpace(fmt.Sprintln("status", int(s), http.StatusText(int(s))))
}

// verifyResponse checks the status and the body of a response.
func verifyResponse(c config.Check, resp *http.Response) error {
	switch {
	case c.ExpectStatus != 0:
		if resp.StatusCode != c.ExpectStatus {
			return fmt.Errorf("%w, expected %d", statusError(resp.StatusCode), c.ExpectStatus)
		}
		return nil
	case resp.StatusCode/100 != 2:
		return statusError(resp.StatusCode)
	case c.ExpectText == "":
		return nil
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxBody))
	if !bytes.Contains(body, []byte(c.ExpectText)) {
		return errors.Join(fmt.Errorf("the answer does not contain %q", c.ExpectText), withoutSecrets(err))
	}
	return nil
}

// withoutSecrets returns what may be published of an error of net/http, or nil for nil. Such an error quotes the URL, and
// often a malformed answer, which may echo the request. So only the kinds that are known to quote neither pass.
func withoutSecrets(err error) error {
	if request, ok := errors.AsType[*url.Error](err); ok {
		err = request.Err
	}
	if network, ok := errors.AsType[*net.OpError](err); ok {
		return network
	}
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("the service closed the connection")
	case err == nil, harmless.MatchString(err.Error()):
		return err
	}
	return errors.New("the answer is not valid HTTP")
}

// harmless matches errors that have no type of their own. The last one names the header, but not its value.
var harmless = regexp.MustCompile(`^(tls: |http: server |net/http: invalid header field value for )`)
