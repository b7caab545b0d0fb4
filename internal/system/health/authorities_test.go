package health

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
)

// A renewedSite is an HTTPS server whose certificate changes, with the check of the guide.
type renewedSite struct {
	check       checker
	certificate atomic.Pointer[tls.Config]
	handshakes  atomic.Int64
}

func newRenewedSite(t *testing.T) *renewedSite {
	s := &renewedSite{}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		s.handshakes.Add(1)
		return s.certificate.Load(), nil
	}}
	server.StartTLS()
	t.Cleanup(server.Close)
	s.check = httpChecker(noneFloats.Dial, config.Check{HTTP: server.URL, Header: map[string]string{"Host": "db.test"}})
	return s
}

// renew gives the server a certificate for a name or an IP address. It is its own CA, which renew returns in PEM.
func (s *renewedSite) renew(t *testing.T, name string) (ca []byte) {
	public, key, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: rand.Text()}, NotAfter: time.Now().Add(time.Hour)}
	if ip := net.ParseIP(name); ip != nil {
		template.IPAddresses = []net.IP{ip}
	} else {
		template.DNSNames = []string{name}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
	require.NoError(t, err)
	s.certificate.Store(&tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}})
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

// handshakesOfARun requires that a run passes, and returns how many handshakes it began.
func (s *renewedSite) handshakesOfARun(t *testing.T) int {
	before := s.handshakes.Load()
	require.NoError(t, s.check(t.Context()))
	return int(s.handshakes.Load() - before)
}

// ownStore gives the test an empty store, and returns its bundle and a file in its directory.
func ownStore(t *testing.T) (bundle, single string) {
	_, _ = x509.SystemCertPool() // x509 reads the store only once, and other tests need the real one
	bundle = filepath.Join(t.TempDir(), "bundle.pem")
	dir := t.TempDir()
	t.Setenv("SSL_CERT_FILE", bundle)
	t.Setenv("SSL_CERT_DIR", dir)
	return bundle, filepath.Join(dir, "ca.pem")
}

func TestNewCACountsWithoutARestart(t *testing.T) {
	bundle, single := ownStore(t)
	s := newRenewedSite(t)
	for _, file := range []string{bundle, bundle, single, single} {
		require.NoError(t, os.WriteFile(file, s.renew(t, "db.test"), 0o600))
		require.NoError(t, s.check(t.Context()))
		assert.Equal(t, 1, s.handshakesOfARun(t))
	}

	ca := s.renew(t, "db.test")
	require.ErrorContains(t, s.check(t.Context()), "unknown authority", "the host does not trust the CA yet")
	require.NoError(t, os.WriteFile(bundle, ca, 0o600))
	time.Sleep(storePause)
	require.NoError(t, s.check(t.Context()))
}

// A check whose server has an unknown CA fails in every run, and a host's store has about a megabyte.
func TestUnchangedStoreCostsLittle(t *testing.T) {
	const size = 4 << 20
	bundle, _ := ownStore(t)
	ca := newRenewedSite(t).renew(t, "db.test")
	require.NoError(t, os.WriteFile(bundle, make([]byte, size), 0o600))
	synctest.Test(t, func(t *testing.T) {
		var trusted authorities
		require.Nil(t, trusted.refresh())

		time.Sleep(storePause)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		require.Nil(t, trusted.refresh())
		runtime.ReadMemStats(&after)
		assert.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(size), "bytes that a look allocates")

		require.NoError(t, os.WriteFile(bundle, ca, 0o600))
		assert.Nil(t, trusted.refresh(), "it looks again during the pause")
		time.Sleep(storePause)
		assert.NotNil(t, trusted.refresh())
	})
}

func TestCertificateChangesBetweenTheHeaderAndTheAddress(t *testing.T) {
	bundle, _ := ownStore(t)
	s := newRenewedSite(t)
	for _, name := range []string{"db.test", "127.0.0.1", "db.test"} {
		require.NoError(t, os.WriteFile(bundle, s.renew(t, name), 0o600))
		require.NoError(t, s.check(t.Context()), name)
		assert.Equal(t, 1, s.handshakesOfARun(t), name)
	}
}
