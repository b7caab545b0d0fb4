package integration

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// devNomad is a Nomad on one host.
type devNomad struct {
	*lab.Process
	s *scene
}

// startNomad starts a Nomad with more lines in its client block, and waits until it can run tasks.
func (s *scene) startNomad(h *lab.Host, client string) devNomad {
	s.t.Helper()
	bin, err := lab.Nomad.Find()
	s.NoError(err)
	p, err := h.StartDevNomad(bin, client)
	s.NoError(err)
	s.others = append(s.others, p)
	s.logOf("nomad", p)
	n := devNomad{p, s}
	s.awaitWithin(2*soon, condition{"Nomad's client to be ready", func() error {
		var nodes []struct{ Status string }
		if err := n.request(http.MethodGet, "/v1/nodes", "", &nodes); err != nil || len(nodes) == 1 && nodes[0].Status == "ready" {
			return err
		}
		return fmt.Errorf("%v", nodes)
	}})
	return n
}

// stop kills Nomad, and waits until its ports are free.
func (n devNomad) stop() {
	n.s.t.Helper()
	n.s.NoError(n.Kill())
	n.s.retry("waiting for Nomad's end", func() error {
		l, err := n.Host.Listen("tcp", fmt.Sprint("127.0.0.1:", lab.NomadPort))
		if err == nil {
			err = l.Close()
		}
		return err
	})
}

func (n devNomad) request(method, path, body string, answer any) error {
	req, err := http.NewRequestWithContext(n.s.t.Context(), method, fmt.Sprintf("http://127.0.0.1:%d%s", lab.NomadPort, path), strings.NewReader(body))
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
	n.s.t.Helper()
	n.s.retry("running a job", func() error {
		return n.request(http.MethodPut, "/v1/jobs", fmt.Sprintf(portJob, network), new(struct{}))
	})
	var allocations []struct {
		AllocatedResources struct {
			Shared struct{ Ports []struct{ HostIP string } }
		}
	}
	n.s.retry("waiting for an allocation", func() error {
		if err := n.request(http.MethodGet, "/v1/allocations?resources=true", "", &allocations); err != nil || len(allocations) > 0 {
			return err
		}
		return errors.New("there is none")
	})
	return allocations[0].AllocatedResources.Shared.Ports[0].HostIP
}

// testDoctorNomad starts Nomad on the owner of an IPv4 address, which it lists behind the host's own.
func testDoctorNomad(s *scene) {
	h := s.Servers[0]
	s.startOn(config{}, h, s.Servers[1])
	nomad := s.startNomad(h, "")
	steps := strings.Split(s.found(s.doctor(h), "nomad", "problem").Fix, " && ")
	restart := slices.Index(steps, "systemctl restart nomad")
	s.shell(h, strings.Join(steps[:restart], " && "))
	nomad.stop()
	s.startNomad(h, "")
	s.shell(h, steps[len(steps)-1])
	s.Contains(s.found(s.doctor(h), "nomad", "ok").Found, "the host's own address")
}

// TestDoctorNomadIPv6 starts Nomad on the owner of an IPv6 address, which Linux lists first.
func TestDoctorNomadIPv6(t *testing.T) {
	t.Parallel()
	needsNomad(t)
	s := newSceneOfFamily(t, ownLab(t, lab.ClusterConfig{IPv6Only: true}), ipv6)
	h := s.Servers[0]
	s.startOn(config{}, h)
	nomad := s.startNomad(h, "")
	s.Equal(s.vip.String(), nomad.allocates("default"))
	f := s.found(s.doctor(h), "nomad", "problem")
	s.Contains(f.Where, `host_network = "own"`)

	nomad.stop()
	nomad = s.startNomad(h, f.Fix)
	s.owns(h)
	s.Equal(h.Addr6.String(), nomad.allocates("own"))
	s.found(s.doctor(h), "nomad", "warning") // about ports without that network
}
