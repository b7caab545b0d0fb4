package services

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// limitedSite serves its own file ten times a second to all visitors together, and answers 429 beyond that.
const limitedSite = scene.NginxHead + `
  limit_req_zone $server_port zone=all:1m rate=10r/s;
  limit_req_status 429;
  server { listen %d; root .; limit_req zone=all; }
}
`

// TestBusySiteComesToRest has more visitors than any host bears. Consul calls 429 a warning, so only the owner has one.
func TestBusySiteComesToRest(t *testing.T) {
	t.Parallel()
	w := scene.OwnLab(t, lab.Clients.Cluster())
	for name, start := range scene.Followers {
		t.Run(name, func(t *testing.T) { busySiteComesToRest(scene.NewIn(t, w), start) })
	}
}

func busySiteComesToRest(s *scene.Scene, start func(*scene.Scene, *lab.Host) *lab.Process) {
	const checkInterval = time.Second
	for _, h := range s.Servers {
		file, err := h.WriteFile(filepath.Join("nginx", "nginx.conf"), fmt.Appendf(nil, limitedSite, scene.WebPort))
		s.NoError(err)
		s.Launch(h, "nginx", lab.Command{Args: []string{"nginx", "-e", "/dev/null", "-p", filepath.Dir(file), "-c", file}})
		page := fmt.Sprintf("http://%s/nginx.conf", netip.AddrPortFrom(h.Loopback, scene.WebPort))
		register(s, h, "web", scene.WebPort, &api.AgentServiceCheck{HTTP: page, Interval: checkInterval.String()})
		start(s, h)
	}
	for _, h := range s.Servers {
		s.Await(s.Store.MemberWith(h, s.VIP, 100))
	}
	s.Await(s.Addresses.AllBound())
	pages := fmt.Sprintf("http://%s/nginx.conf?[1-100000]", netip.AddrPortFrom(s.VIP, scene.WebPort))
	s.Launch(s.Client, "visitors", lab.Command{Args: []string{"curl", "-s", "-o", "/dev/null", "-m", "1", "--rate", "100/s", "-H", "Connection: close", pages}})

	h1 := s.Servers[0]
	s.AwaitWithin(2*scene.Soon, s.CLI.StatusSays(h1, "because the warning follows the address", "has a warning"))
	owners := s.Pinger.Report().Hosts()
	s.LessOrEqual(len(owners), len(s.Servers)+1, "more than one round: %v", owners)
	s.Pass(5 * checkInterval)
	s.Equal(owners, s.Pinger.Report().Hosts(), "the owners")
}
