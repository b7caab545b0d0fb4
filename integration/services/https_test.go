package services

// The guide's check of an HTTPS site.

import (
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// newCertificate returns a new CA, and a server's certificate from it with its key, both in PEM.
func newCertificate(s *scene.Scene) (ca, server string) {
	s.T.Helper()
	t := s.T.T
	certs, err := lab.NewCertificates(t.TempDir())
	s.NoError(err)
	return scene.ReadFile(t, certs.CA), scene.ReadFile(t, certs.Server.Cert) + scene.ReadFile(t, certs.Server.Key)
}

// startHTTPSCheck starts an agent that trusts the CAs in a file. Its check runs quickly, and counts each failure.
func startHTTPSCheck(s *scene.Scene, h *lab.Host, port int, store string) *lab.Process {
	s.T.Helper()
	hcl := s.HCL(scene.Config{VIP: scene.RequireWeb}) + fmt.Sprintf(`
check "web" {
  http     = "https://127.0.0.1:%d/"
  header   = { Host = "www.example.com" }
  interval = "100ms"
  timeout  = "10s"
  fall     = 1
}`, port)
	return s.StartFrom(h, s.Configure(h, hcl), "SSL_CERT_FILE="+store)
}

// tenMore is met when a server has counted ten more requests than now.
func tenMore(requests func() int) scene.Condition {
	want := requests() + 10
	return scene.Expect("more requests of the check", func() error {
		if n := requests(); n < want {
			return fmt.Errorf("%d of %d", n, want)
		}
		return nil
	})
}

// needsName refuses a handshake without a name, and logs it.
const needsName = `global
    log stderr format short local0
frontend site
    mode http
    log global
    option httplog
    timeout client 10s
    bind :%d ssl crt %s strict-sni
    http-request return status 204
`

func TestCheckFailsOnlyItsFirstHandshake(t *testing.T) {
	t.Parallel()
	s, port := scene.New(t), nextPort()
	h := s.Servers[0]
	ca, pem := newCertificate(s)
	proxy := serve(s, h, port, "haproxy", "-db", "-f", fileOn(s, h, "haproxy.cfg", fmt.Sprintf(needsName, port, fileOn(s, h, "site.pem", pem))))
	agent := startHTTPSCheck(s, h, port, fileOn(s, h, "store.pem", ca))
	s.Await(tenMore(func() int { return strings.Count(proxy.String(), "GET / HTTP") }))
	s.Equal(1, strings.Count(proxy.String(), "SSL handshake failure"), proxy.String())
	s.Empty(scene.Logged(agent, becameUnfit))
}

// TestCheckTrustsANewCA has a web server of its own, because a restart for the new certificate could fail the check.
func TestCheckTrustsANewCA(t *testing.T) {
	t.Parallel()
	s, port := scene.New(t), nextPort()
	h := s.Servers[0]
	var (
		current  atomic.Pointer[tls.Certificate]
		requests atomic.Int64
	)
	install := func(pem string) {
		certificate, err := tls.X509KeyPair([]byte(pem), []byte(pem))
		s.NoError(err)
		current.Store(&certificate)
	}
	served := func() int { return int(requests.Load()) }
	oldCA, oldPEM := newCertificate(s)
	install(oldPEM)
	listener, err := h.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
	s.NoError(err)
	server := &http.Server{
		Handler:   http.HandlerFunc(func(http.ResponseWriter, *http.Request) { requests.Add(1) }),
		TLSConfig: &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return current.Load(), nil }},
		ErrorLog:  log.New(io.Discard, "", 0),
	}
	go func() { _ = server.ServeTLS(listener, "", "") }() // ends with Close
	t.Cleanup(func() { _ = server.Close() })
	agent := startHTTPSCheck(s, h, port, fileOn(s, h, "store.pem", oldCA))
	s.Await(tenMore(served))

	newCA, newPEM := newCertificate(s)
	fileOn(s, h, "store.pem", oldCA+newCA)
	install(newPEM)
	s.Await(tenMore(served))
	s.Empty(scene.Logged(agent, becameUnfit))
}
