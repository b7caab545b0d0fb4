package services

// An http check without timings, against servers as people set them up.

import (
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

const becameUnfit = "a service is not fit"

// lastPort gives the servers of tests that run side by side ports of their own.
var lastPort atomic.Int32

func nextPort() int { return 8400 + int(lastPort.Add(1)) }

// serve runs a server on a host, and waits until it listens at a port. It does not connect, which would count as a visit.
func serve(s *scene.Scene, h *lab.Host, port int, args ...string) *lab.Process {
	s.T.Helper()
	p := s.Launch(h, args[0], lab.Command{Args: args})
	s.Await(scene.Expect(fmt.Sprint(args[0], " to listen on ", h.Name), func() error {
		_, err := h.Run(s.T.Context(), lab.Command{Args: []string{"sh", "-c", fmt.Sprintf("ss -Hltn sport = %d | grep -q .", port)}})
		return err
	}))
	return p
}

// fileOn writes a file into the scene's directory on a host, and returns its path.
func fileOn(s *scene.Scene, h *lab.Host, name, text string) string {
	s.T.Helper()
	file, err := h.WriteFile(filepath.Join(s.Name+"-files", name), []byte(text))
	s.NoError(err)
	return file
}

// serveNginx runs nginx with these lines in its http block. They must listen at the port.
func serveNginx(s *scene.Scene, h *lab.Host, port int, lines string) *lab.Process {
	s.T.Helper()
	file := fileOn(s, h, fmt.Sprint(port, "/nginx.conf"), scene.NginxHead+lines+"\n}\n")
	return serve(s, h, port, "nginx", "-e", "stderr", "-p", filepath.Dir(file), "-c", file)
}

// startChecking starts an agent on each host whose address requires a check with these lines. The first host becomes the owner.
func startChecking(s *scene.Scene, lines string) {
	s.T.Helper()
	startServices(s, "check \"web\" {\n"+lines+"\n}\n", scene.RequireWeb)
	for _, h := range s.Servers {
		s.Await(fit(s, h))
	}
}

// rateLimit lets each visitor fetch two files a second.
const rateLimit = `
  limit_req_zone $binary_remote_addr zone=visitors:1m rate=2r/s;
  server {
    listen %d;
    root %s;
    limit_req zone=visitors;
  }`

func TestCheckStaysBelowARateLimit(t *testing.T) {
	t.Parallel()
	scene.Tries(t, func(t *testing.T) {
		s, port := scene.New(t), nextPort()
		sites := map[*lab.Host]*lab.Process{}
		for _, h := range s.Servers {
			sites[h] = serveNginx(s, h, port, fmt.Sprintf(rateLimit, port, filepath.Dir(fileOn(s, h, "index.html", h.Name))))
		}
		startChecking(s, fmt.Sprintf(`http = "http://127.0.0.1:%d/index.html"`, port))
		for _, h := range s.Servers { // nginx sees a request that was delayed closer to the next one
			for _, verdict := range scene.Logged(s.InstanceOn(h), becameUnfit) {
				s.Missed("a request in its second", verdict.Time().Add(-2*time.Second), verdict.Time())
			}
		}

		s.NoError(sites[s.Servers[0]].Kill())
		s.TakenOver(s.Servers[0])
	})
}

// byName passes TLS on to the shop if the handshake names it, and otherwise to a welcome page.
const byName = `defaults
    mode tcp
    timeout connect 2s
    timeout client 10s
    timeout server 10s
listen tls
    bind :%d
    tcp-request inspect-delay 2s
    tcp-request content accept if { req.ssl_hello_type 1 }
    use-server shop if { req.ssl_sni -m end shop.test }
    server shop 127.0.0.1:%d weight 0
    server welcome 127.0.0.1:%d
`

func TestCheckNamesItsSiteToAProxy(t *testing.T) {
	t.Parallel()
	s, proxy, shop, welcome := scene.New(t), nextPort(), nextPort(), nextPort()
	certs, err := lab.NewCertificates(t.TempDir())
	s.NoError(err)
	https := func(h *lab.Host, port int) *lab.Process {
		return serveNginx(s, h, port, fmt.Sprintf("server { listen %d ssl; ssl_certificate %s; ssl_certificate_key %s; return 200; }",
			port, certs.Server.Cert, certs.Server.Key))
	}
	shops := map[*lab.Host]*lab.Process{}
	for _, h := range s.Servers {
		shops[h] = https(h, shop)
		https(h, welcome)
		serve(s, h, proxy, "haproxy", "-db", "-f", fileOn(s, h, "haproxy.cfg", fmt.Sprintf(byName, proxy, shop, welcome)))
	}
	startChecking(s, fmt.Sprintf("http = \"https://127.0.0.1:%d/\"\nheader = { Host = \"shop.test\" }\ntls_skip_verify = true", proxy))

	s.NoError(shops[s.Servers[0]].Kill())
	s.TakenOver(s.Servers[0])
}

// terminatesTLS gives the page behind it a connection as soon as the handshake is done.
const terminatesTLS = `listen tls
    timeout connect 2s
    timeout client 10s
    timeout server 10s
    bind :%d ssl crt %s
    server page 127.0.0.1:%d
`

// TestCheckOfAPageThatAnswersFirst has checks run quickly, and count each failure.
func TestCheckOfAPageThatAnswersFirst(t *testing.T) {
	t.Parallel()
	for _, scheme := range []string{"http", "https"} {
		t.Run(scheme, func(t *testing.T) {
			t.Parallel()
			const checks, runs = 10, 500
			s, port := scene.New(t), nextPort()
			h := s.Servers[0]
			page := serve(s, h, port, "perl", fileOn(s, h, "page.pl", scene.ReadFile(t, "testdata", "answers-first.pl")), fmt.Sprint(port))
			if scheme == "https" {
				certs, err := lab.NewCertificates(t.TempDir())
				s.NoError(err)
				pem, front := fileOn(s, h, "site.pem", scene.ReadFile(t, certs.Server.Cert)+scene.ReadFile(t, certs.Server.Key)), nextPort()
				serve(s, h, front, "haproxy", "-db", "-f", fileOn(s, h, "haproxy.cfg", fmt.Sprintf(terminatesTLS, front, pem, port)))
				port = front
			}
			var blocks, names string
			for i := range checks {
				names += fmt.Sprintf(`"c%d", `, i)
				blocks += fmt.Sprintf("check \"c%d\" {\nhttp = \"%s://127.0.0.1:%d/\"\ntls_skip_verify = true\n"+
					"interval = \"100ms\"\ntimeout = \"10s\"\nrise = 1\nfall = 1\n}\n", i, scheme, port)
			}
			agent := s.StartFrom(h, s.Configure(h, s.HCL(scene.Config{VIP: "require = [" + names + "]"})+blocks))
			s.AwaitWithin(2*scene.Soon, scene.Expect("the page's answers", func() error {
				if n := strings.Count(page.String(), "answered"); n < runs {
					return fmt.Errorf("%d of %d", n, runs)
				}
				return nil
			}))
			s.Empty(scene.Logged(agent, becameUnfit))
			s.Await(s.OwnedBy(h))
		})
	}
}
