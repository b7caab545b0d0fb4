package services

import (
	"context"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// startServices starts an instance with a check on every host, the owner first.
func startServices(s *scene.Scene, check, vip string) {
	s.T.Helper()
	hcl := s.HCL(scene.Config{VIP: vip}) + check
	owner := s.StartFrom(s.Servers[0], s.Configure(s.Servers[0], hcl))
	s.Await(scene.InState(owner, "active"))
	for _, h := range s.Servers[1:] {
		s.StartFrom(h, s.Configure(h, hcl))
	}
	for _, h := range s.Servers[1:] {
		s.Await(scene.InState(s.InstanceOn(h), "standby"))
		s.Await(s.Store.MemberOn(h))
	}
	s.Await(s.OwnedBy(s.Servers[0]))
	s.RestartClient()
	s.Await(s.OwnedBy(s.Servers[0]))
}

// served requires that curl gets the host's name through the address.
func served(s *scene.Scene, by *lab.Host) scene.Condition {
	return s.Services.ServedAt(scene.WebPort, by)
}

// TestServiceDies has the service behind the address fail in every way. The address goes to
// a host where it works, as in a planned move.
func TestServiceDies(t *testing.T) {
	parsed, err := config.Texts{"web.hcl": []byte(scene.CheckWeb + scene.Block(scene.IPv4.Addr(0), scene.RequireWeb))}.Load(nil, "web.hcl")
	require.NoError(t, err)
	timedOut := fmt.Sprint("timed out after ", parsed.Checks[0].Timeout)
	for name, fault := range map[string]struct {
		do     func(s *scene.Scene, web *lab.Process)
		reason string
	}{
		"killed":  {func(s *scene.Scene, web *lab.Process) { s.NoError(web.Kill()) }, "connect: connection refused"},
		"stopped": {func(s *scene.Scene, web *lab.Process) { s.Signal(web, syscall.SIGSTOP) }, timedOut},
		"status 500": {func(s *scene.Scene, web *lab.Process) {
			s.NoError(web.Kill())
			s.Services.Web(web.Host, 500)
		}, "status 500"},
		"black-holed": {func(s *scene.Scene, web *lab.Process) {
			s.NoError(web.Host.Filter(s.T.Context(), fmt.Sprintf("table inet hole {\n chain in {\n type filter hook input priority 0; iif lo tcp dport %d drop\n }\n}\n", scene.WebPort)))
			s.T.Cleanup(func() { s.NoError(web.Host.Filter(context.Background(), "delete table inet hole\n")) })
		}, timedOut},
	} {
		t.Run(name, func(t *testing.T) {
			s := scene.New(t)
			h1 := s.Servers[0]
			first := s.Services.Web(h1, 200)
			for _, h := range s.Servers[1:] {
				s.Services.Web(h, 200)
			}
			startServices(s, scene.CheckWeb, scene.RequireWeb)
			s.Await(served(s, h1))
			fault.do(s, first)
			next := s.TakenOver(h1)
			s.Await(served(s, next))
			s.Traffic.NoLongGap()
			s.Running(s.Instances...)
			s.Traffic.Seen(h1, next)

			// The check may have failed for another reason at first, and reports a new one only every ten seconds.
			s.Await(s.CLI.NoteSays(h1, "h1 is not fit: check web: "+fault.reason))
			refused := s.CLI.Fail(next, "move", s.VIP.String(), "-to="+h1.Name)
			s.Contains(refused.Stderr, "h1 is not fit for "+s.VIP.String()+": check web: "+fault.reason)
		})
	}
}

// TestNoServiceIsFit kills the service on every host. The address stays, and goes to the
// first host where the service works again; or, if that is wanted, nobody has it meanwhile.
func TestNoServiceIsFit(t *testing.T) {
	for _, policy := range []string{"keep", "release"} {
		t.Run(policy, func(t *testing.T) {
			s := scene.New(t)
			h1, h2 := s.Servers[0], s.Servers[1]
			webs := map[*lab.Host]*lab.Process{}
			for _, h := range s.Servers {
				webs[h] = s.Services.Web(h, 200)
			}
			startServices(s, scene.CheckWeb, scene.RequireWeb+"\nwhen_none_fit = \""+policy+"\"")
			s.Await(served(s, h1))
			for _, h := range []*lab.Host{h2, s.Servers[2], h1} {
				s.NoError(webs[h].Kill())
				if h != h1 {
					s.Await(notFit(s, h))
				}
			}
			if policy == "keep" {
				s.Await(s.CLI.NoteSays(h1, "h1, h2, h3 are not fit"))
				s.Pass(scene.Calm)
				s.Owns(h1)
			} else {
				s.Await(s.Addresses.Unbound())
				s.Await(s.CLI.StatusIs(h1, "free"))
				s.Await(s.CLI.NoteSays(h1, "h1, h2, h3 cannot take it: check web: connect: connection refused"))
			}
			s.Services.Web(h2, 200)
			s.Await(served(s, h2))
			s.Await(s.OwnedBy(h2))
		})
	}
}

// A member adds these to its priority while it ranks last, and while it is not fit.
const (
	lastRank  = 1001
	unfitRank = 2002
)

// notFit is met when a member says that it is not fit for the address, or does not contend.
func notFit(s *scene.Scene, h *lab.Host) scene.Condition {
	return scene.Expect(h.Name+" not to be fit", func() error {
		contended, err := s.Store.Priorities(h)
		if priority, contends := contended[s.VIP]; err == nil && contends && priority < unfitRank {
			err = fmt.Errorf("it contends with priority %d", priority)
		}
		return err
	})
}

// TestServiceOfManyAddresses kills a service that a hundred addresses require.
func TestServiceOfManyAddresses(t *testing.T) {
	vips := scene.Addrs(13, 1, 100)
	s := scene.NewOf(t, 200*time.Millisecond, vips...)
	h1 := s.Servers[0]
	webs := map[*lab.Host]*lab.Process{}
	for _, h := range s.Servers {
		webs[h] = s.Services.Web(h, 200)
	}
	hcl := s.HCL(scene.Config{VIP: scene.RequireWeb}) + scene.CheckWeb
	for _, h := range s.Servers {
		s.StartFrom(h, s.Configure(h, hcl))
	}
	s.AwaitWithin(2*scene.Soon, s.Addresses.AllBound())
	s.Settled()
	s.NoError(webs[h1].Kill())
	s.AwaitWithin(2*scene.Soon, s.Addresses.AllOnOthers(h1))
	s.Settled()
	s.Running(s.Instances...)
}

// TestConsulServiceCheck follows the health of a service that is registered with the local
// Consul agent.
func TestConsulServiceCheck(t *testing.T) {
	s := scene.New(t)
	h1 := s.Servers[0]
	webs := map[*lab.Host]*lab.Process{}
	for _, h := range s.Servers {
		webs[h] = s.Services.Web(h, 200)
		file, err := h.WriteFile("web.hcl", []byte(`service {
  name = "web-`+s.Name+`"
  port = 8080
  check {
    id       = "web-`+s.Name+`"
    http     = "http://127.0.0.1:8080/"
    interval = "500ms"
    timeout  = "400ms"
  }
}
`))
		s.NoError(err)
		s.ConsulCLI(h, "services", "register", file)
		t.Cleanup(func() { s.NoError(s.Cluster.Of(h).API.Agent().ServiceDeregister("web-" + s.Name)) })
	}
	startServices(s, `check "web" { service = "web-`+s.Name+"\" }\n", scene.RequireWeb)
	s.Await(served(s, h1))
	s.NoError(webs[h1].Kill())
	next := s.TakenOver(h1)
	s.Await(served(s, next))
	s.Await(s.CLI.NoteSays(h1, "h1 is not fit: check web: "))
	s.Running(s.Instances...)
}
