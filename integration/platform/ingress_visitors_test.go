package platform

// What the visitors of the tutorial's site see of everyday events.

import (
	"fmt"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/scene"
)

// slowApplication replaces the tutorial's static page. Like a real application it takes time, so that some requests
// are always under way, and it keeps Traefik's connections open. Its page is its version.
const slowApplication = `
import http.server, sys, time

version, port = sys.argv[1].encode(), int(sys.argv[-1])

class Page(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        time.sleep(0.2)
        self.send_response(200)
        self.send_header("Content-Length", len(version))
        self.end_headers()
        self.wfile.write(version)

http.server.ThreadingHTTPServer.request_queue_size = 128
http.server.ThreadingHTTPServer(("", port), Page).serve_forever()
`

// TestIngressVisitors measures what each event costs 20 visitors a second. Run it with -v to see the figures.
func TestIngressVisitors(t *testing.T) {
	scene.NeedsLong(t)
	scene.Tries(t, measureVisitors) // a try of its own could not undo a power loss
}

func measureVisitors(t *testing.T) {
	s := newIngress(t)
	s.opens()
	s.page.blocks = nil // TestIngressTutorial follows the rest

	tries(s.Scene, "a deployment", func() { s.deploys(len(s.systems)) })
	tries(s.Scene, "a deployment with requests under way", func() { s.deploys(1) }) // it replaces the slow application
	tries(s.Scene, "an update of Traefik", s.updatesTraefik)
	tries(s.Scene, "a frozen Traefik", s.freezesTraefik)
	for _, victim := range []struct {
		name   string
		choose func() *scene.System
	}{
		{"a standby", func() *scene.System { s.ownerIs("leader"); return s.systemOf(s.ByRole("follower")[0]) }},
		{"the owner", func() *scene.System { return s.ownerIs("follower") }},
		{"the owner and Consul's leader", func() *scene.System { return s.ownerIs("leader") }},
	} {
		t.Log("the power loss of", victim.name)
		s.losesPower(victim.choose())
	}
}

// applicationRuns waits until every host has a healthy instance of the application.
func (s *ingress) applicationRuns() {
	s.T.Helper()
	s.AwaitWithin(3*scene.Soon, scene.Expect("the application on every host", func() error {
		healthy, _, err := s.ConsulServer.API.Health().Service("hello", "", true, nil)
		if err != nil {
			return err
		}
		return counted(len(healthy), len(s.systems))
	}))
}

// visited sends visitors to the site, and returns once they are being served.
func (s *ingress) visited() *crowd {
	s.T.Helper()
	s.allContend()
	c := newCrowd(s.Scene, "10.77.0.100:80", visitorsApart)
	s.T.Cleanup(c.leaves)
	s.Await(c.gets(""))
	return c
}

// deploys runs a new version of the application, and requires that no request fails until so many instances are new.
func (s *ingress) deploys(instances int) {
	visitors := s.visited()
	version := fmt.Sprint("version-", time.Now().Unix()) // another one in each try
	first := s.systems[0]
	write(first, "update.nomad.hcl", s.edited(s.does(first, "cat hello.nomad.hcl"), `"-m", "http.server"`, fmt.Sprintf(`"-c", %q, %q`, slowApplication, version)))
	s.does(first, "nomad job run -detach update.nomad.hcl")
	s.AwaitWithin(4*scene.Soon, scene.Expect("new instances of the application", func() error {
		updated := 0
		for _, b := range s.systems {
			if s.prints(b, "pgrep -ax python3", version).Seen() == nil {
				updated++
			}
		}
		return counted(updated, instances)
	}))
	s.Await(visitors.gets(version))
	s.Pass(scene.Calm)
	visitors.suffersOnly()
}

// updatesTraefik requires that no connection is refused and no request hangs while Nomad replaces Traefik on all hosts.
func (s *ingress) updatesTraefik() {
	visitors := s.visited()
	flag := fmt.Sprintf("--entryPoints.update%d.address=:0", time.Now().Unix()) // another one in each try
	first := s.systems[0]
	write(first, "update.nomad.hcl", s.edited(s.does(first, "cat "+traefikFile), "args = [", fmt.Sprintf("args = [%q,", flag)))
	s.does(first, "nomad job run -detach update.nomad.hcl")
	for _, b := range s.systems {
		s.AwaitWithin(3*scene.Soon, s.prints(b, "pgrep -ax traefik", flag))
	}
	s.allContend()
	s.Await(visitors.gets(""))
	visitors.suffersOnly(wasReset)
}

// freezesTraefik requires that no request hangs when the owner's Traefik stops running, but keeps its sockets.
func (s *ingress) freezesTraefik() {
	visitors := s.visited()
	owner := s.serving(nil)
	pid := s.does(owner, "pgrep -x traefik")
	s.does(owner, "kill -STOP "+pid)
	defer s.does(owner, "kill -CONT "+pid)
	s.serving(owner)
	s.Await(visitors.gets(""))
	s.NotEmpty(visitors.suffersOnly(wasReset), "requests that the frozen Traefik had accepted")
}

// losesPower cuts a host's power, and boots it again. Nobody can reset the connections that the host had open, so
// their requests hang. All later ones must be served, also while Consul still lists the host's application.
func (s *ingress) losesPower(b *scene.System) {
	s.T.Helper()
	const (
		lastError = time.Second      // Traefik has used up its idle connections to the host by then
		listed    = 25 * time.Second // covers an election, and Consul's own check of the host
	)
	s.OwnerHeard()
	s.UseServerBut(b.Host)
	visitors := s.visited()
	s.Pass(scene.Calm) // Traefik opens its connections to the application
	cut := time.Now()
	s.cutsPower(b)
	s.Pass(listed)
	s.Await(visitors.gets(""))
	last := cut
	for _, r := range visitors.suffersOnly(hung, wasReset) {
		if r.began.After(last) {
			last = r.began
		}
	}
	s.T.Logf("visitors: all who came later than %v after the cut were served", last.Sub(cut).Round(time.Millisecond))
	s.Less(scene.Ran(cut, last), lastError, "time from the cut to the last request that failed")
	s.boot(b.Host)
	s.whole()
	s.applicationRuns()
}
