package consul

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"io/fs"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// self is a fake Consul agent that returns its name, and records the tokens of the requests.
type self struct{ tokens []string }

func (s *self) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.tokens = append(s.tokens, r.Header.Get("X-Consul-Token"))
	_, _ = w.Write([]byte(`{"Config":{"NodeName":"h1"}}`))
}

// ask sends a request.
func ask(t *testing.T, client *Client) {
	t.Helper()
	_, err := client.Agent(t.Context())
	require.NoError(t, err)
}

// noEnvironment makes a test independent of the caller's settings for Consul.
func noEnvironment(t *testing.T) {
	for _, name := range []string{"ADDR", "TOKEN", "TOKEN_FILE", "AUTH", "SSL", "SSL_VERIFY"} {
		t.Setenv("CONSUL_HTTP_"+name, "")
	}
	for _, name := range []string{"CACERT", "CAPATH", "CLIENT_CERT", "CLIENT_KEY", "TLS_SERVER_NAME", "NAMESPACE", "PARTITION"} {
		t.Setenv("CONSUL_"+name, "")
	}
}

func writeFile(t *testing.T, path, text string) string {
	t.Helper()
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func TestAddressPrecedence(t *testing.T) {
	for _, tt := range []struct{ env, config, flag, want string }{
		{"", "", "", "127.0.0.1:8500"}, // not by name, which needs an /etc/hosts
		{"environment:1", "", "", "environment:1"},
		{"environment:1", "config:2", "", "config:2"},
		{"environment:1", "config:2", "flag:3", "flag:3"},
		{"", "http://config:2/", "", "http://config:2"},
	} {
		t.Setenv(api.HTTPAddrEnvName, tt.env)
		f := Flags{address: tt.flag}
		require.Equal(t, tt.want, f.config(tt.config, "").Address)
	}
}

// connectWithTokenFile returns a client with a token file that has this text, its agent, the path of the file and
// the client's log.
func connectWithTokenFile(t *testing.T, text string) (client *Client, agent *self, path string, log *bytes.Buffer) {
	t.Helper()
	noEnvironment(t)
	agent, log = new(self), new(bytes.Buffer)
	server := httptest.NewServer(agent)
	t.Cleanup(server.Close)
	path = writeFile(t, filepath.Join(t.TempDir(), "token"), text)
	client, err := new(Flags).Connect(server.URL, path, hclog.New(&hclog.LoggerOptions{Output: log}))
	require.NoError(t, err)
	return client, agent, path, log
}

func TestTokenFile(t *testing.T) {
	client, agent, path, log := connectWithTokenFile(t, "one\n")
	ask(t, client)
	assert.False(t, client.TokenChanged())

	writeFile(t, path, "two") // of the same length, and within the same tick of the clock
	ask(t, client)
	assert.True(t, client.TokenChanged())
	assert.False(t, client.TokenChanged(), "it has changed once")
	assert.Contains(t, log.String(), "has changed")

	log.Reset()
	writeFile(t, path, "\n")
	ask(t, client)
	require.NoError(t, os.Remove(path))
	ask(t, client)
	assert.Equal(t, 1, bytes.Count(log.Bytes(), []byte("[WARN]")), log.String())
	writeFile(t, path, "three")
	ask(t, client)

	assert.Equal(t, []string{"one", "two", "two", "two", "three"}, agent.tokens)
	assert.NotContains(t, log.String(), "three")
}

// A flag comes before the configuration, the configuration before the environment.
func TestTokenPrecedence(t *testing.T) {
	dir := t.TempDir()
	file := func(name string) string { return writeFile(t, filepath.Join(dir, name), name) }
	env, config, flag := file("env"), file("config"), file("flag")
	for name, test := range map[string]struct {
		env    map[string]string
		config string
		flags  Flags
		want   string
	}{
		"none":                       {nil, "", Flags{}, ""},
		"environment":                {map[string]string{"TOKEN": "t"}, "", Flags{}, "t"},
		"environment's file":         {map[string]string{"TOKEN": "t", "TOKEN_FILE": env}, "", Flags{}, "env"},
		"configuration's file":       {map[string]string{"TOKEN": "t"}, config, Flags{}, "config"},
		"of two files":               {map[string]string{"TOKEN_FILE": env}, config, Flags{}, "config"},
		"though the other is gone":   {map[string]string{"TOKEN_FILE": dir + "/gone"}, config, Flags{}, "config"},
		"flag's file":                {map[string]string{"TOKEN_FILE": env}, config, Flags{tokenFile: flag}, "flag"},
		"flag":                       {map[string]string{"TOKEN_FILE": env}, config, Flags{token: "x"}, "x"},
		"empty file, for the moment": {nil, writeFile(t, filepath.Join(dir, "empty"), ""), Flags{}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			noEnvironment(t)
			for key, value := range test.env {
				t.Setenv("CONSUL_HTTP_"+key, value)
			}
			agent := new(self)
			server := httptest.NewServer(agent)
			defer server.Close()
			client, err := test.flags.Connect(server.URL, test.config, hclog.NewNullLogger())
			require.NoError(t, err)
			ask(t, client)
			assert.Equal(t, []string{test.want}, agent.tokens)
		})
	}
}

// TestTokenFileHangs replaces the file by a pipe that nobody writes to, which stands for a file system that
// does not answer.
func TestTokenFileHangs(t *testing.T) {
	client, agent, path, log := connectWithTokenFile(t, "one")
	require.NoError(t, os.Remove(path))
	require.NoError(t, unix.Mkfifo(path, 0o600))
	began := time.Now()
	for range 20 {
		ask(t, client)
	}
	assert.Less(t, time.Since(began), 10*readTokenTimeout, "only the first requests wait for it")
	assert.Equal(t, 1, bytes.Count(log.Bytes(), []byte("[WARN]")), log.String())

	writeFile(t, path, "two")
	require.Eventually(t, client.TokenChanged, 5*time.Second, time.Millisecond)
	require.NoError(t, os.Remove(path))
	ask(t, client)
	assert.Equal(t, append(slices.Repeat([]string{"one"}, 20), "two"), agent.tokens)
}

func TestTokenFileMissingAtStart(t *testing.T) {
	noEnvironment(t)
	missing := filepath.Join(t.TempDir(), "token")
	var f Flags
	_, err := f.Connect("", missing, hclog.NewNullLogger())
	require.ErrorIs(t, err, fs.ErrNotExist)
	require.ErrorContains(t, err, missing)
}

// A unix socket is like any other address: requests carry the token of the file and
// share the connections.
func TestUnixSocket(t *testing.T) {
	noEnvironment(t)
	dir := t.TempDir()
	listener, err := net.Listen("unix", filepath.Join(dir, "consul.sock"))
	require.NoError(t, err)
	agent := new(self)
	var open, most int
	asked, answer := make(chan struct{}), make(chan struct{})
	server := &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			asked <- struct{}{}
			<-answer
			agent.ServeHTTP(w, r)
		}),
		ConnState: func(_ net.Conn, state http.ConnState) {
			if state == http.StateNew {
				open++
				most = max(most, open)
			}
		},
	}
	defer server.Close()
	go func() { _ = server.Serve(listener) }()

	var f Flags
	client, err := f.connect("unix://"+dir+"/consul.sock", writeFile(t, filepath.Join(dir, "token"), "secret"), 1, hclog.NewNullLogger())
	require.NoError(t, err)
	ended := make(chan error)
	for range 2 {
		go func() { _, err := client.Agent(t.Context()); ended <- err }()
	}
	for range 2 {
		select {
		case <-asked: // one after the other
		case err := <-ended:
			require.FailNow(t, "the request has not reached the socket", "%v", err)
		}
		answer <- struct{}{}
		require.NoError(t, <-ended)
	}
	assert.Equal(t, []string{"secret", "secret"}, agent.tokens)
	assert.Equal(t, 1, most)
}

func TestClientCertificateIsAskedFor(t *testing.T) {
	noEnvironment(t)
	server := httptest.NewUnstartedServer(new(self))
	server.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	server.StartTLS()
	defer server.Close()
	ca := writeFile(t, filepath.Join(t.TempDir(), "ca.pem"), string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	var log bytes.Buffer
	f := Flags{caFile: ca}
	client, err := f.Connect(server.URL, "", hclog.New(&hclog.LoggerOptions{Output: &log}))
	require.NoError(t, err)
	for range 3 {
		_, err = client.Agent(t.Context())
		require.Error(t, err)
	}
	assert.Equal(t, 1, bytes.Count(log.Bytes(), []byte("CONSUL_CLIENT_CERT")), log.String())
}

// The next connection uses a replaced certificate. If the file is half written, it uses the last good certificate, and not
// the first one, which may have expired.
func TestClientCertificateReplaced(t *testing.T) {
	noEnvironment(t)
	var shown []string
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		shown = append(shown, r.TLS.PeerCertificates[0].Subject.CommonName)
		new(self).ServeHTTP(w, r)
	}))
	server.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	server.StartTLS()
	defer server.Close()
	dir := t.TempDir()
	f := Flags{cert: filepath.Join(dir, "cert.pem"), key: filepath.Join(dir, "key.pem"), caFile: filepath.Join(dir, "ca.pem")}
	writeFile(t, f.caFile, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))

	writeCertificate(t, f.cert, f.key, "first")
	client, err := f.Connect(server.URL, "", hclog.NewNullLogger())
	require.NoError(t, err)
	ask(t, client)
	writeCertificate(t, f.cert, f.key, "second")
	server.CloseClientConnections()
	ask(t, client)
	writeFile(t, f.cert, "-----BEGIN")
	server.CloseClientConnections()
	ask(t, client)
	assert.Equal(t, []string{"first", "second", "second"}, shown)
}

func TestCertificateIsThatOfTheNextConnection(t *testing.T) {
	noEnvironment(t)
	server := httptest.NewUnstartedServer(new(self))
	server.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	server.StartTLS()
	defer server.Close()
	dir := t.TempDir()
	f := Flags{cert: filepath.Join(dir, "cert.pem"), key: filepath.Join(dir, "key.pem"), caFile: filepath.Join(dir, "ca.pem")}
	writeFile(t, f.caFile, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	first := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	second := first.AddDate(1, 0, 0)
	writeCertificateUntil(t, f.cert, f.key, "first", first)
	client, err := f.Connect(server.URL, "", hclog.NewNullLogger())
	require.NoError(t, err)
	assert.Nil(t, client.Certificate(), "before Consul has asked for it")
	ask(t, client)
	assert.Equal(t, &Certificate{File: f.cert, NotAfter: first}, client.Certificate())

	writeCertificateUntil(t, f.cert, filepath.Join(dir, "other.pem"), "second", second)
	assert.Equal(t, first, client.Certificate().NotAfter, "beside the old key")
	writeCertificateUntil(t, f.cert, f.key, "second", second)
	assert.Eventually(t, func() bool { return client.Certificate().NotAfter.Equal(second) }, time.Minute, time.Millisecond, "over the old connection")
}

func TestCAReplaced(t *testing.T) {
	noEnvironment(t)
	dir, cas, certs := t.TempDir(), map[string]string{"broken": "-----BEGIN"}, map[string]*tls.Certificate{}
	for id, name := range map[string]string{"old": "consul", "new": "consul", "misnamed": "other"} {
		file, key := filepath.Join(dir, id), filepath.Join(dir, "key")
		writeCertificate(t, file, key, name)
		cert, err := tls.LoadX509KeyPair(file, key)
		require.NoError(t, err)
		certs[id], cas[id] = &cert, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Certificate[0]}))
	}
	var shown atomic.Pointer[tls.Certificate]
	server := httptest.NewUnstartedServer(new(self))
	server.TLS = &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return shown.Load(), nil }}
	server.Config.SetKeepAlivesEnabled(false)
	server.StartTLS()
	defer server.Close()
	f := Flags{caFile: writeFile(t, filepath.Join(dir, "ca.pem"), cas["old"]), serverName: "consul"}
	client, err := f.Connect(server.URL, "", hclog.NewNullLogger())
	require.NoError(t, err)
	for i, step := range []struct {
		file, consul string
		connects     bool
	}{
		{"old", "new", false},
		{"new", "old", true},
		{"new", "new", true},
		{"new", "old", false},
		{"broken", "new", true},
		{"broken", "old", false},
		{"misnamed", "misnamed", false},
	} {
		writeFile(t, f.caFile, cas[step.file])
		shown.Store(certs[step.consul])
		_, err := client.Agent(t.Context())
		assert.Equal(t, step.connects, err == nil, "step %d: %v", i, err)
		assert.Equal(t, step.file == "broken", f.CheckCA() != nil, "step %d", i)
	}
}

// If the TLS handshake hangs, the connection is given up within seconds.
func TestHandshakeHangs(t *testing.T) {
	noEnvironment(t)
	server := httptest.NewUnstartedServer(new(self))
	server.Listener = &hanging{Listener: server.Listener}
	server.StartTLS()
	defer server.Close()
	ca := writeFile(t, filepath.Join(t.TempDir(), "ca.pem"), string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	f := Flags{caFile: ca}
	client, err := f.connect(server.URL, "", 1, hclog.NewNullLogger())
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	_, err = client.Agent(ctx)
	require.ErrorIs(t, err, context.DeadlineExceeded)
	ask(t, client)
}

// hanging accepts its first connection, and never answers on it.
type hanging struct {
	net.Listener
	first net.Conn
}

func (h *hanging) Accept() (net.Conn, error) {
	if h.first == nil {
		var err error
		h.first, err = h.Listener.Accept()
		if err != nil {
			return nil, err
		}
	}
	return h.Listener.Accept()
}

func writeCertificate(t *testing.T, cert, key, name string) {
	t.Helper()
	writeCertificateUntil(t, cert, key, name, time.Now().Add(time.Hour))
}

func writeCertificateUntil(t *testing.T, cert, key, name string, end time.Time) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, DNSNames: []string{name}, NotAfter: end}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &private.PublicKey, private)
	require.NoError(t, err)
	writeFile(t, cert, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
	der, err = x509.MarshalPKCS8PrivateKey(private)
	require.NoError(t, err)
	writeFile(t, key, string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})))
}

func TestOnThisHost(t *testing.T) {
	tcp := func(ip string) net.Addr { return &net.TCPAddr{IP: net.ParseIP(ip)} }
	hostAddrs := func() (addrs []net.Addr, _ error) {
		for _, ip := range []string{"10.77.0.11", "10.77.0.21", "10.77.0.100"} {
			addrs = append(addrs, &net.IPNet{IP: net.ParseIP(ip), Mask: net.CIDRMask(24, 32)})
		}
		return addrs, nil
	}
	c := new(Client)
	c.SetFloating(func(addr netip.Addr) bool { return addr == netip.MustParseAddr("10.77.0.100") })
	for name, test := range map[string]struct {
		local, remote net.Addr
		want          bool
	}{
		"loopback":                 {tcp("127.0.0.1"), tcp("127.0.0.1"), true},
		"IPv6 loopback":            {tcp("::1"), tcp("::1"), true},
		"another loopback":         {tcp("127.0.0.1"), tcp("127.0.0.53"), true},
		"own address":              {tcp("10.77.0.11"), tcp("10.77.0.11"), true},
		"a secondary address":      {tcp("10.77.0.11"), tcp("10.77.0.21"), true},
		"a virtual IP":             {tcp("10.77.0.100"), tcp("10.77.0.100"), false},
		"a virtual IP in a subnet": {tcp("10.77.0.11"), tcp("10.77.0.100"), false},
		"another host":             {tcp("10.77.0.11"), tcp("10.77.0.12"), false},
		"unix socket":              {&net.UnixAddr{}, &net.UnixAddr{Name: "/run/consul.sock"}, true},
	} {
		assert.Equal(t, test.want, c.onThisHost(fakeConn{local: test.local, remote: test.remote}, hostAddrs), name)
	}
}

type fakeConn struct {
	net.Conn
	local, remote net.Addr
}

func (c fakeConn) LocalAddr() net.Addr  { return c.local }
func (c fakeConn) RemoteAddr() net.Addr { return c.remote }
