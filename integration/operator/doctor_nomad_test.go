package operator

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// devNomad is a Nomad on one host.
type devNomad struct {
	*lab.Process
	s *scene.Scene
}

// startNomad starts a Nomad with more lines in its client block, and waits until it can run tasks.
func startNomad(s *scene.Scene, h *lab.Host, client string) devNomad {
	s.T.Helper()
	bin, err := lab.Nomad.Find()
	s.NoError(err)
	p, err := h.StartDevNomad(bin, client)
	s.NoError(err)
	s.Others = append(s.Others, p)
	s.LogOf("nomad", p)
	n := devNomad{p, s}
	s.AwaitWithin(2*scene.Soon, scene.Expect("Nomad's client to be ready", func() error {
		var nodes []struct{ Status string }
		if err := n.request(http.MethodGet, "/v1/nodes", "", &nodes); err != nil || len(nodes) == 1 && nodes[0].Status == "ready" {
			return err
		}
		return fmt.Errorf("%v", nodes)
	}))
	return n
}

// stop kills Nomad, and waits until its ports are free.
func (n devNomad) stop() {
	n.s.T.Helper()
	n.s.NoError(n.Kill())
	n.s.Retry("waiting for Nomad's end", func() error {
		l, err := n.Host.Listen("tcp", fmt.Sprint("127.0.0.1:", lab.NomadPort))
		if err == nil {
			err = l.Close()
		}
		return err
	})
}

func (n devNomad) request(method, path, body string, answer any) error {
	req, err := http.NewRequestWithContext(n.s.T.Context(), method, fmt.Sprintf("http://127.0.0.1:%d%s", lab.NomadPort, path), strings.NewReader(body))
	if err != nil {
		return err
	}
	resp, err := (&http.Client{Transport: &http.Transport{DialContext: n.Host.Dial, DisableKeepAlives: true}}).Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	return json.NewDecoder(resp.Body).Decode(answer)
}

// portJob is a job with one port in a host network. Its task ends at once.
const portJob = `{"Job": {"ID": "port", "Type": "batch", "TaskGroups": [{"Name": "g",
	"Networks": [{"DynamicPorts": [{"Label": "http", "HostNetwork": %q}]}],
	"Tasks": [{"Name": "t", "Driver": "raw_exec", "Config": {"command": "/bin/true"}}]}]}}`

// allocates runs a job, and returns the address of its port.
func (n devNomad) allocates(network string) string {
	n.s.T.Helper()
	n.s.Retry("running a job", func() error {
		return n.request(http.MethodPut, "/v1/jobs", fmt.Sprintf(portJob, network), new(struct{}))
	})
	var allocations []struct {
		AllocatedResources struct {
			Shared struct{ Ports []struct{ HostIP string } }
		}
	}
	n.s.Retry("waiting for an allocation", func() error {
		if err := n.request(http.MethodGet, "/v1/allocations?resources=true", "", &allocations); err != nil || len(allocations) > 0 {
			return err
		}
		return errors.New("there is none")
	})
	return allocations[0].AllocatedResources.Shared.Ports[0].HostIP
}

// testDoctorNomad starts Nomad on the owner of an IPv4 address, which it lists behind the host's own.
func testDoctorNomad(s *scene.Scene) {
	h := s.Servers[0]
	s.StartOn(scene.Config{}, h, s.Servers[1])
	nomad := startNomad(s, h, "")
	steps := strings.Split(s.CLI.Found(s.CLI.Doctor(h), "nomad", "problem").Fix, " && ")
	restart := slices.Index(steps, "systemctl restart nomad")
	s.Shell(h, strings.Join(steps[:restart], " && "))
	nomad.stop()
	startNomad(s, h, "")
	s.Shell(h, steps[len(steps)-1])
	s.Contains(s.CLI.Found(s.CLI.Doctor(h), "nomad", "ok").Found, "the host's own address")
}

// TestDoctorNomadIPv6 starts Nomad on the owner of an IPv6 address, which Linux lists first.
func TestDoctorNomadIPv6(t *testing.T) {
	t.Parallel()
	scene.NeedsNomad(t)
	s := scene.NewOfFamily(t, scene.OwnLab(t, lab.ClusterConfig{IPv6Only: true}), scene.IPv6)
	h := s.Servers[0]
	s.StartOn(scene.Config{}, h)
	nomad := startNomad(s, h, "")
	s.Equal(s.VIP.String(), nomad.allocates("default"))
	f := s.CLI.Found(s.CLI.Doctor(h), "nomad", "problem")
	s.Contains(f.Where, `host_network = "own"`)

	nomad.stop()
	nomad = startNomad(s, h, f.Fix)
	s.Owns(h)
	s.Equal(h.Addr6.String(), nomad.allocates("own"))
	s.CLI.Found(s.CLI.Doctor(h), "nomad", "warning") // about ports without that network
}
