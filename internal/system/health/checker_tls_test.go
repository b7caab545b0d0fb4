package health

import (
	"context"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
)

// site starts an HTTPS server that completes a handshake only for one name. It returns its URL, and a function that lists the
// names of all handshakes. The certificate is for example.com and 127.0.0.1, by an unknown authority.
func site(t *testing.T, name string) (url string, asked func() []string) {
	var (
		mu    sync.Mutex
		names []string
	)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.TLS = &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		mu.Lock()
		defer mu.Unlock()
		names = append(names, hello.ServerName)
		if hello.ServerName != name {
			return nil, errors.New("no certificate")
		}
		return server.TLS, nil
	}}
	server.StartTLS()
	t.Cleanup(server.Close)
	return server.URL, func() []string {
		mu.Lock()
		defer mu.Unlock()
		return names
	}
}

func TestHostHeaderAsTheTLSName(t *testing.T) {
	for name, tt := range map[string]struct {
		accepts, inURL, header string
		verify                 bool
		asked                  []string
		reason                 string // empty: fit
	}{
		"only the default site works": {header: "example.com", asked: []string{"example.com"}, reason: "tls: internal error"},
		"a server that needs it":      {accepts: "example.com", header: "example.com", asked: []string{"example.com"}},
		"a header with a port":        {accepts: "example.com", header: "example.com:8443", asked: []string{"example.com"}},
		"another site":                {accepts: "example.com", header: "example.org", asked: []string{"example.org"}, reason: "tls: internal error"},
		"no header":                   {accepts: "example.com", asked: []string{""}, reason: "tls: internal error"},
		"a name in the URL":           {accepts: "example.com", inURL: "localhost", header: "example.com", asked: []string{"example.com"}},
		"a name in the URL, verified": {accepts: "example.com", inURL: "localhost", header: "example.com", verify: true, asked: []string{"localhost"}, reason: "tls: internal error"},
		"an unknown authority":        {accepts: "example.com", header: "example.com", verify: true, asked: []string{"", "example.com"}, reason: "unknown authority"},
		"another certificate":         {accepts: "secret.test", header: "secret.test", verify: true, asked: []string{"", "secret.test"}, reason: "not valid for the Host header"},
	} {
		t.Run(name, func(t *testing.T) {
			url, asked := site(t, tt.accepts)
			c := config.Check{HTTP: url, TLSSkipVerify: !tt.verify}
			if tt.inURL != "" {
				c.HTTP = strings.Replace(url, "127.0.0.1", tt.inURL, 1)
			}
			if tt.header != "" {
				c.Header = map[string]string{"host": tt.header}
			}
			err := run(t, c)
			assert.Equal(t, tt.asked, asked())
			if tt.reason == "" {
				require.NoError(t, err)
				return
			}
			require.ErrorContains(t, err, tt.reason)
			assert.NotContains(t, err.Error(), "secret")
		})
	}
}

// apache starts an HTTPS server that completes every handshake, and answers 421 unless the handshake named example.com. It
// then calls serve. It returns its URL, and a function that lists the names of the requests' handshakes.
func apache(t *testing.T, serve http.HandlerFunc) (url string, asked func() []string) {
	var (
		mu    sync.Mutex
		names []string
	)
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		names = append(names, r.TLS.ServerName)
		mu.Unlock()
		if r.TLS.ServerName != "example.com" {
			w.WriteHeader(http.StatusMisdirectedRequest)
			return
		}
		serve(w, r)
	}))
	t.Cleanup(server.Close)
	return server.URL, func() []string {
		mu.Lock()
		defer mu.Unlock()
		return names
	}
}

// trusting runs a test again in a process that trusts the certificate of httptest's servers, because a process reads its
// authorities only once. It reports whether this is that process.
func trusting(t *testing.T) bool {
	const trusted = "trusted.pem"
	if filepath.Base(os.Getenv("SSL_CERT_FILE")) == trusted {
		return true
	}
	server := httptest.NewTLSServer(nil) // all have the same certificate
	defer server.Close()
	file := filepath.Join(t.TempDir(), trusted)
	require.NoError(t, os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	t.Setenv("SSL_CERT_FILE", file)
	out, err := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$").CombinedOutput()
	require.NoError(t, err, "%s", out)
	return false
}

func TestHostHeaderAsTheTLSNameAfter421(t *testing.T) {
	if !trusting(t) {
		return
	}
	for name, tt := range map[string]struct {
		header string
		skip   bool
		expect int
		asked  []string
		reason string // empty: fit
	}{
		"the second site":       {header: "example.com", asked: []string{"", "example.com"}},
		"a header with a port":  {header: "example.com:8443", asked: []string{"", "example.com"}},
		"any certificate":       {header: "example.com", skip: true, asked: []string{"example.com"}},
		"another status is due": {header: "example.com", expect: 204, asked: []string{"", "example.com"}, reason: "status 200 OK, expected 204"},
		"421 is expected":       {header: "example.com", expect: 421, asked: []string{""}},
		"421 again":             {header: "www.example.com", asked: []string{"", "www.example.com"}, reason: "status 421 Misdirected Request"},
		"another certificate":   {header: "other.test", asked: []string{""}, reason: "tls: the certificate is not valid for the Host header"},
		"no header":             {asked: []string{""}, reason: "status 421 Misdirected Request"},
	} {
		t.Run(name, func(t *testing.T) {
			url, asked := apache(t, func(http.ResponseWriter, *http.Request) {})
			c := config.Check{HTTP: url, TLSSkipVerify: tt.skip, ExpectStatus: tt.expect}
			if tt.header != "" {
				c.Header = map[string]string{"Host": tt.header}
			}
			err := run(t, c)
			assert.Equal(t, tt.asked, asked())
			if tt.reason == "" {
				require.NoError(t, err)
				return
			}
			require.EqualError(t, err, tt.reason)
		})
	}
}

func TestLaterRunsBeginWithTheNameThatWorked(t *testing.T) {
	if !trusting(t) {
		return
	}
	caddy, askedCaddy := site(t, "example.com")
	second, askedSecond := apache(t, func(http.ResponseWriter, *http.Request) {})
	plain, askedPlain := site(t, "")
	for _, url := range []string{caddy, second, plain} {
		check := httpChecker(noneFloats.Dial, config.Check{HTTP: url, Header: map[string]string{"Host": "example.com"}})
		for range 3 {
			require.NoError(t, check(t.Context()))
		}
	}
	assert.Equal(t, []string{"", "example.com", "example.com", "example.com"}, askedCaddy())
	assert.Equal(t, []string{"", "example.com", "example.com", "example.com"}, askedSecond())
	assert.Equal(t, []string{"", "", ""}, askedPlain())
}

// A proxy sends a handshake without a name to another site, which starts only after the check.
func TestDeadSiteDoesNotLeadToAnother(t *testing.T) {
	if !trusting(t) {
		return
	}
	shop, _ := site(t, "example.com")
	other, askedOther := site(t, "")
	behind := shop
	proxy := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return noneFloats.Dial(ctx, network, strings.TrimPrefix(behind, "https://"))
	}
	check := httpChecker(proxy, config.Check{HTTP: "https://127.0.0.1/", Header: map[string]string{"Host": "example.com"}})
	require.NoError(t, check(t.Context()))
	behind = other
	require.Error(t, check(t.Context()))
	require.Error(t, check(t.Context()))
	assert.Equal(t, []string{"example.com", "example.com"}, askedOther())
	behind = shop
	require.NoError(t, check(t.Context()))
}

func TestRequestAfter421EndsWithItsRun(t *testing.T) {
	if !trusting(t) {
		return
	}
	url, _ := apache(t, func(_ http.ResponseWriter, r *http.Request) {
		<-r.Context().Done()
		// A return would answer 200, which the client can still read between its close_notify and closing the socket.
		panic(http.ErrAbortHandler)
	})
	c := config.Check{HTTP: url, Header: map[string]string{"Host": "example.com"}, Timeout: time.Second}
	require.ErrorIs(t, run(t, c), errTimeout)
}

// Another request would be the same as the first.
func TestNoSecondRequestAfter421(t *testing.T) {
	if !trusting(t) {
		return
	}
	for name, start := range map[string]func(*httptest.Server){
		"without TLS": (*httptest.Server).Start,
		"the handshake had the name": func(s *httptest.Server) {
			s.TLS = &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
				if hello.ServerName == "" {
					return nil, errors.New("no certificate")
				}
				return s.TLS, nil
			}}
			s.StartTLS()
		},
	} {
		t.Run(name, func(t *testing.T) {
			var requests atomic.Int64
			server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				requests.Add(1)
				w.WriteHeader(http.StatusMisdirectedRequest)
			}))
			server.Config.ErrorLog = log.New(io.Discard, "", 0)
			start(server)
			defer server.Close()
			c := config.Check{HTTP: server.URL, Header: map[string]string{"Host": "example.com"}}
			require.EqualError(t, run(t, c), "status 421 Misdirected Request")
			assert.EqualValues(t, 1, requests.Load())
		})
	}
}

func TestHandshakeEndsWithItsRun(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	c := config.Check{HTTP: "https://" + l.Addr().String(), Header: map[string]string{"Host": "example.com"}, Timeout: time.Second}
	require.ErrorIs(t, run(t, c), errTimeout)

	conn, err := l.Accept()
	require.NoError(t, err)
	defer conn.Close()
	require.NoError(t, conn.SetDeadline(time.Now().Add(10*time.Second)))
	_, err = io.ReadAll(conn)
	assert.NoError(t, err, "the check has not closed its connection")
}

func TestHTTPSToAPlainPort(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	c := config.Check{HTTP: "https://" + server.Listener.Addr().String(), Header: map[string]string{"Host": "example.com"}}
	assert.ErrorIs(t, run(t, c), http.ErrSchemeMismatch)
}
