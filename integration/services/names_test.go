package services

import (
	"fmt"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestCheckByTheNameOfTheAddress has one check ask for the site by the virtual IP's name, and one by the host's own. The pool
// contains both addresses.
func TestCheckByTheNameOfTheAddress(t *testing.T) {
	t.Parallel()
	const required = `require = ["site", "own"]`
	for name, blocks := range map[string]func(s *scene.Scene) string{
		"vip": func(s *scene.Scene) string { return s.HCL(scene.Config{VIP: required}) },
		"pool": func(s *scene.Scene) string {
			s.Services.Register(s.Servers[0], "web", api.HealthPassing, scene.AddressTag(s.VIP))
			return s.Head(scene.Config{}) + fmt.Sprintf("pool \"lab\" {\naddresses = [%q]\nservices = [\"%s-*\"]\nwhen_none_fit = \"keep\"\n%s\n}\n",
				lab.Subnet, s.Name, required)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, port := scene.New(t), nextPort()
			h := s.Servers[0]
			serveNginx(s, h, port, fmt.Sprintf("server { listen %d; return 200; }", port))
			hosts := fileOn(s, h, "hosts", fmt.Sprintf("%s shop.test\n%s own.test\n", s.VIP, h.Addr))
			checks := fmt.Sprintf("check \"site\" { http = \"http://shop.test:%d/\" }\ncheck \"own\" { http = \"http://own.test:%[1]d/\" }\n", port)
			agent := s.StartAs(h, lab.Command{Args: []string{
				"unshare", "--mount", "sh", "-ec", `mount --bind "$0" /etc/hosts; exec "$@"`, hosts,
				s.ConsulVIP, "agent", "-config=" + s.Configure(h, blocks(s)+checks),
			}})
			s.Await(s.OwnedBy(h))
			s.Await(s.CLI.StatusSays(h, "check site: "+s.VIP.String()+" is a floating address", "check 127.0.0.1 instead"))
			s.Await(scene.Outputs(agent, `"check":"own"`)) // its first result
			s.Len(scene.Logged(agent, becameUnfit), 1, "the host's own name passes")
		})
	}
}
