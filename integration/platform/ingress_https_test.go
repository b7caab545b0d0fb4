package platform

// The tutorial's section on HTTPS.

import (
	"fmt"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// burst is how many requests arrive at once. That is more than the application's instances can queue, so some of
// Traefik's connections to them time out.
const burst = 30

// addsHTTPS follows the section, sends bursts of requests, and renews the certificate.
func (s *ingress) addsHTTPS() {
	s.T.Helper()
	first := s.systems[0]
	s.env = append(s.env, "CURL_CA_BUNDLE=/root/ca.pem")
	s.copiesNewCertificate()
	s.addsToTraefik(`"--entryPoints.websecure`, `"--ping.entryPoint`)
	s.addsToTraefik("template {", "service {")
	tries(s.Scene, "an update of Traefik", s.updatesTraefik) // it runs the job
	curl := s.page.transcript("curl")
	s.shows(curl, first)

	tries(s.Scene, "bursts of requests", func() {
		for range 5 {
			s.servesBurst(curl[0])
		}
	})

	s.copiesNewCertificate()
	owner := s.serving(nil)
	pid := s.does(owner, "pgrep -x traefik")
	for _, b := range s.systems {
		s.does(b, "kill -HUP $(pgrep -x traefik)")
	}
	s.shows(curl, first)
	s.Equal(pid, s.does(owner, "pgrep -x traefik"), "Traefik's process after the renewal")
}

// copiesNewCertificate gives every host a certificate of a new CA, which is then the only one that curl trusts.
func (s *ingress) copiesNewCertificate() {
	s.T.Helper()
	const certFile, keyFile = "/etc/traefik/site.crt", "/etc/traefik/site.key"
	certs, err := lab.NewCertificates(s.T.TempDir())
	s.NoError(err)
	for _, b := range s.systems {
		write(b, certFile, scene.ReadFile(s.T.T, certs.Server.Cert))
		write(b, keyFile, scene.ReadFile(s.T.T, certs.Server.Key))
		write(b, "ca.pem", scene.ReadFile(s.T.T, certs.CA))
		s.keeps(b, certFile, keyFile)
	}
}

// servesBurst sends many copies of a request at once, and requires that each gets the answer that the page shows.
func (s *ingress) servesBurst(curl exchange) {
	s.T.Helper()
	began := time.Now()
	out, _ := s.shell(s.systems[0], fmt.Sprintf("%s'?[1-%d]' --parallel", curl.command, burst)) // the output has the errors
	if served := strings.Count(out, curl.shown); served != burst {
		s.Missed(fmt.Sprintf("answers to all %d requests (saw %d in %q)", burst, served, out), began, time.Now())
	}
}
