package services

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
	"github.com/consul-vip/consul-vip/internal/testkit/cloudapi"
)

// cloud is a provider's API, and what its hook needs.
type cloud struct {
	script   string
	api      http.Handler
	setFault func(cloudapi.Fault)
	attached func() []string // the machines that have the address
	machines map[string]string
	env      func(url, machine string) []string
}

func hetznerCloud(vip string) cloud {
	const token, id = "a-token", 4711
	api := cloudapi.NewHetzner(cloudapi.HetznerConfig{Token: token, Polls: 1, FloatingIPs: []cloudapi.FloatingIP{{ID: id, IP: vip}}})
	return cloud{
		script: "hetzner.sh", api: api, setFault: api.SetFault, machines: map[string]string{"h1": "41", "h2": "42"},
		attached: func() []string {
			if server := api.Server(id); server != 0 {
				return []string{fmt.Sprint(server)}
			}
			return nil
		},
		env: func(url, machine string) []string {
			return []string{
				"HCLOUD_ENDPOINT=" + url + "/v1", "HCLOUD_TOKEN=" + token, "HCLOUD_SERVER_ID=" + machine,
				"HCLOUD_UNASSIGN_DELAY=0", "HCLOUD_CONFIRM_DELAY=0", "HCLOUD_TIMEOUT=100",
			}
		},
	}
}

func exoscaleCloud(vip string) cloud {
	const key, secret, id = "EXOkey", "a-secret", "a02baf5a-a3e4-49a0-857b-8a08d276c1c0"
	machines := map[string]string{"h1": "11111111-1111-4111-8111-111111111111", "h2": "22222222-2222-4222-8222-222222222222"}
	api := cloudapi.NewExoscale(cloudapi.ExoscaleConfig{
		Key: key, Secret: secret, Polls: 1, Instances: []string{machines["h1"], machines["h2"]}, ElasticIPs: map[string]string{id: vip},
	})
	return cloud{
		script: "exoscale.sh", api: api, setFault: api.SetFault, machines: machines,
		attached: func() []string { return api.Attached(id) },
		env: func(url, machine string) []string {
			return []string{
				"EXOSCALE_API_ENDPOINT=" + url + "/v2", "EXOSCALE_API_KEY=" + key, "EXOSCALE_API_SECRET=" + secret,
				"EXOSCALE_INSTANCE_ID=" + machine, "EXOSCALE_ZONE=ch-gva-2", "EXOSCALE_CONFIRM_DELAY=0", "EXOSCALE_TIMEOUT=100",
			}
		},
	}
}

// hookGate is a file for whose removal the hooks of a host wait.
func hookGate(s *scene.Scene, h *lab.Host) string { return filepath.Join(h.Dir, s.Name+".gate") }

// hookOf is a configuration whose hook attaches the address to a host's machine. Its events and its timeout are those of the example.
func hookOf(s *scene.Scene, c cloud, url string, h *lab.Host) string {
	s.T.Helper()
	root, err := lab.ModuleRoot()
	s.NoError(err)
	command := append([]string{"/usr/bin/env"}, c.env(url, c.machines[h.Name])...)
	command = append(command, "/bin/sh", "-c", "while [ -e $0 ]; do sleep 0.2; done; exec $1",
		hookGate(s, h), filepath.Join(root, "examples", "cloud", c.script))
	example, err := config.Load(nil, filepath.Join(root, "examples", "cloud", strings.TrimSuffix(c.script, ".sh")+".hcl"))
	s.NoError(err)
	events, err := json.Marshal(example.Hooks[0].On)
	s.NoError(err)
	return s.Head(scene.Config{}) + scene.Block(s.VIP, "bind = false") + fmt.Sprintf(`
hook "cloud" {
  on      = %s
  command = ["%s"]
  timeout = "%s"
}
`, events, strings.Join(command, `", "`), example.Hooks[0].Timeout)
}

// attachedTo is met when the provider sends the address to these machines.
func (c cloud) attachedTo(hosts ...*lab.Host) scene.Condition {
	want := []string{}
	for _, h := range hosts {
		want = append(want, c.machines[h.Name])
	}
	return scene.Expect(fmt.Sprintf("the address to be attached to %v", scene.Names(hosts)), func() error {
		if got := c.attached(); !slices.Equal(got, want) && len(got)+len(want) > 0 {
			return fmt.Errorf("%v", got)
		}
		return nil
	})
}

// TestCloudAddress has hooks move an address of a cloud, which no host has bound and nobody
// announces.
func TestCloudAddress(t *testing.T) {
	t.Parallel()
	for name, provider := range map[string]func(vip string) cloud{"Hetzner": hetznerCloud, "Exoscale": exoscaleCloud} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := scene.New(t)
			h1, h2 := s.Servers[0], s.Servers[1]
			c := provider(s.VIP.String())
			listener, err := s.Observer.Listen("tcp", net.JoinHostPort(s.Observer.Addr.String(), "0"))
			s.NoError(err)
			server := &http.Server{Handler: c.api}
			go func() { _ = server.Serve(listener) }() // always fails, when Close is called
			t.Cleanup(func() { _ = server.Close() })
			url := "http://" + listener.Addr().String()

			c.setFault(cloudapi.TooManyRequests)
			p1 := s.StartFrom(h1, s.Configure(h1, hookOf(s, c, url, h1)))
			s.Await(scene.InState(p1, "active"))
			s.Await(s.CLI.NoteSays(h1, "failing on h1: hook cloud: exit status 1 (the agent's log"))
			s.Await(scene.Outputs(p1, "HTTP 429"))
			s.Holds(c.attachedTo())
			c.setFault(cloudapi.NoFault)
			s.Await(c.attachedTo(h1))
			s.Await(scene.Expect("status to say nothing of a failure", func() error {
				r, err := s.CLI.StatusRow(h1)
				if note := r.Text("note"); err == nil && strings.Contains(note, "failing") {
					err = errors.New(note)
				}
				return err
			}))

			p2 := s.StartFrom(h2, s.Configure(h2, hookOf(s, c, url, h2)))
			s.Await(s.Store.MemberOn(h2))
			// The scripts order two hosts by a pause, which a busy machine outlasts. Their own tests cover that race.
			s.NoError(os.WriteFile(hookGate(s, h1), nil, 0o600))
			s.CLI.Succeed(h1, "move", s.VIP.String(), "-to=h2")
			s.Await(c.attachedTo(h2))
			s.Holds(s.Addresses.Unbound())
			s.NoError(os.Remove(hookGate(s, h1)))
			s.Await(scene.Expect("the end of the hook of h1", func() error {
				if n := len(scene.Logged(p1, "a hook has run")); n != 2 { // acquired, at last, and released
					return fmt.Errorf("%d runs", n)
				}
				return nil
			}))
			s.Await(scene.Logs(p2, "a hook has run", 1))
			s.Await(c.attachedTo(h2))

			// After the loss of its lock, a host keeps the address until another one takes it.
			s.Stop(p1)
			s.Faults.DestroySession()
			s.Exits(p2, 4, scene.Soon)
			s.Holds(c.attachedTo(h2))
			s.Empty(s.Wire.Owned(s.VIP), "nobody answers for the address on the wire")
			s.Empty(s.Wire.Announced(s.VIP))
			_, err = h1.Run(t.Context(), lab.Command{Args: []string{s.ConsulVIP, "probe", "-config=" + filepath.Join(h1.Dir, s.Name+".hcl")}})
			s.NoError(err, "it leaves the address out")

			p1 = s.StartFrom(h1, s.Configure(h1, hookOf(s, c, url, h1)))
			s.Await(c.attachedTo(h1))
			s.Signal(p1, syscall.SIGTERM)
			s.Exits(p1, 0, scene.StopTime+scene.Soon)
			s.Holds(c.attachedTo())
		})
	}
}
