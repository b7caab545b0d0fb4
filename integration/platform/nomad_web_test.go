package platform

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// webConfig is a web server that answers every request with the host's name, and /ping with 200 while a file exists.
const webConfig = scene.NginxHead + `
  server {
    listen 80;
    location / { return 200 "%s"; }
  }
  server {
    listen 8082;
    location = /ping {
      if (!-f %s) { return 500; }
      return 200;
    }
  }
}
`

// webJob runs that server on every client, and registers it as the guide says. Its argument is the server's directory.
const webJob = `job "web" {
  type = "system"
  group "web" {
    network {
      port "http" { static = 80 }
      port "ping" { static = 8082 }
    }
    task "web" {
      driver         = "raw_exec"
      shutdown_delay = "5s"
      config {
        command = "nginx"
        args    = ["-e", "stderr", "-p", %q, "-c", "nginx.conf"]
      }
      service {
        name = "web"
        port = "http"
        check {
          name     = "ping"
          type     = "http"
          port     = "ping"
          path     = "/ping"
          interval = "2s"
          timeout  = "1s"
        }
      }
    }
  }
}`

// webScene is a scene whose address requires the service of webJob.
type webScene struct{ *jobScene }

// newWebScene runs the web servers, which are healthy nowhere. The agents do not run yet.
func newWebScene(t *testing.T, vip netip.Addr) webScene {
	t.Helper()
	s := webScene{newJobScene(t, vip)}
	s.config = `check "web" { service = "web" }` + "\n" + scene.Block(vip, `require = ["web"]`, `when_none_fit = "release"`, "reset_connections = true")
	for _, h := range s.Servers {
		_, err := h.WriteFile("web/nginx.conf", fmt.Appendf(nil, webConfig, h.Name, s.healthFile(h)))
		s.NoError(err)
		s.sicken(h)
		s.Await(s.portFree(h, 80))
	}
	// Each client replaces the reference, to which HCL makes "$$".
	dir := filepath.Join(filepath.Dir(s.Servers[0].Dir), "$${node.unique.name}", "web")
	s.operate("job", "run", "-detach", s.written("web.nomad.hcl", fmt.Sprintf(webJob, dir)))
	t.Cleanup(func() {
		_, err := s.nomad.Run(context.Background(), "job", "stop", "-purge", "-no-shutdown-delay", "web")
		s.NoError(err)
	})
	return s
}

// portFree is met when nothing listens at a port of a host. Nomad ends the tasks of a job
// that is purged only after the command has returned.
func (s webScene) portFree(h *lab.Host, port uint16) scene.Condition {
	return scene.Expect(fmt.Sprintf("nothing at port %d of %s", port, h.Name), func() error {
		ctx, cancel := context.WithTimeout(s.T.Context(), scene.Slack)
		defer cancel()
		conn, err := h.Dial(ctx, "tcp", netip.AddrPortFrom(h.Loopback, port).String())
		switch {
		case errors.Is(err, syscall.ECONNREFUSED):
			return nil
		case err == nil:
			err = errors.Join(errors.New("it is open"), conn.Close())
		}
		return err
	})
}

// healthFile is the file that makes the web server of a host healthy.
func (s webScene) healthFile(h *lab.Host) string {
	return filepath.Join(h.Dir, "web", "healthy")
}

// heal makes the web server of a host healthy, and sicken ends that.
func (s webScene) heal(h *lab.Host) {
	s.T.Helper()
	s.NoError(os.WriteFile(s.healthFile(h), nil, 0o644))
}

func (s webScene) sicken(h *lab.Host) {
	s.T.Helper()
	s.NoError(os.RemoveAll(s.healthFile(h)))
}

// fit waits until hosts contend as fit.
func (s webScene) fit(hosts ...*lab.Host) {
	s.T.Helper()
	for _, h := range hosts {
		s.Await(s.Store.MemberWith(h, s.VIP, 100))
	}
}

// cannotTakeIt requires that an operator who wants the address on a host is told why not.
func (s webScene) cannotTakeIt(h *lab.Host, why string) {
	s.T.Helper()
	s.Contains(s.CLI.Fail(h, "move", s.VIP.String(), "-to="+h.Name).Stderr, why)
}

// moved waits until the address is on another host than old, whose web server a client
// reaches, and returns it. The address must have moved as in a planned stop.
func (s webScene) moved(old *lab.Host) *lab.Host {
	s.T.Helper()
	next := s.TakenOver(old)
	s.Await(s.Services.ServedAt(80, next))
	s.Traffic.NoLongGap()
	return next
}

// TestNomadServiceCheck has the address follow a web server that Nomad runs and registers in Consul.
func TestNomadServiceCheck(t *testing.T) {
	s := newWebScene(t, netip.MustParseAddr("10.77.2.5"))
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	s.heal(h2)
	s.submit("-detach")
	s.AwaitWithin(2*scene.Soon, s.OwnedBy(h2))
	s.Await(s.Services.ServedAt(80, h2))
	s.Equal([]string{h2.Name}, s.Pinger.Report().Hosts(), "hosts that answered the client")
	s.heal(h1)
	s.heal(h3)
	s.fit(h1, h2, h3)
	s.RestartClient()

	s.Await(s.OwnedBy(h2))
	s.sicken(h2)
	owner := s.moved(h2)
	s.cannotTakeIt(h2, "check web: ping is critical (the agent's log has the output)")
	s.heal(h2)
	s.fit(h2)

	// Nomad stops it, and takes it out of Consul before.
	a, err := s.nomad.Allocation("web", "web", owner)
	s.NoError(err)
	s.operate("alloc", "stop", "-detach", a.ID)
	last := s.moved(owner)
	s.cannotTakeIt(owner, `check web: service "web" is not registered with this host's Consul agent`)

	for _, h := range s.Servers {
		s.sicken(h)
	}
	s.Await(s.Addresses.Unbound())
	s.Await(s.CLI.StatusIs(h1, "free"))
	for _, h := range s.Servers {
		s.Await(scene.Expect("status to say why "+h.Name+" cannot take it", func() error {
			row, err := s.CLI.StatusRow(h1)
			if reasons := fmt.Sprint(row["ineligible"]); err == nil && !strings.Contains(reasons, h.Name+":check web: ") {
				err = fmt.Errorf("%q", reasons)
			}
			return err
		}))
	}
	s.heal(last)
	s.Await(s.OwnedBy(last))
	s.Await(s.Services.ServedAt(80, last))
}
