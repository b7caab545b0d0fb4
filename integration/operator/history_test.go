package operator

import (
	"encoding/json"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// event is an element of "consul-vip history -json".
type event struct {
	Time                    time.Time
	Addresses               []string
	From, To, Cause, Detail string
	Down                    *float64 `json:"down_ms"`
}

// historyScene has two hosts that run a service which asks for the address.
type historyScene struct {
	*scene.Scene
	service string
	fronts  []*lab.Front
}

// mishap takes the address from its owner. It leaves the host as it was, except that the instance may have ended.
type mishap struct {
	cause, detail string
	do            func(s *historyScene, owner, other *lab.Host)
}

var mishaps = []mishap{
	{"requested", "move requested, by ", func(s *historyScene, _, other *lab.Host) {
		s.Contains(s.CLI.Succeed(other, "move", s.VIP.String(), "-json"), `"to": "`+other.Name+`"`)
	}},
	{"drain", "drained, by ", func(s *historyScene, owner, _ *lab.Host) {
		s.CLI.Succeed(owner, "drain")
		s.Regexp(owner.Name+` +alive +\S+ +yes +- +lab`, s.CLI.Succeed(owner, "members"))
		s.CLI.Succeed(owner, "undrain")
	}},
	{"stop", "terminated", func(s *historyScene, owner, _ *lab.Host) { s.Stop(s.InstanceOn(owner)) }},
	{"dead-process", "its host still answered", func(s *historyScene, owner, _ *lab.Host) { s.NoError(s.InstanceOn(owner).Kill()) }},
	{"dead-process", "frozen", func(s *historyScene, owner, _ *lab.Host) {
		p := s.InstanceOn(owner)
		s.Faults.Freeze(p)
		s.TakenOver(owner)
		s.Signal(p, syscall.SIGCONT)
		s.Await(scene.Ended(p))
	}},
	{"failed-check", "is critical; the check had failed for ", func(s *historyScene, owner, _ *lab.Host) {
		agent := s.Cluster.Of(owner).API.Agent()
		s.NoError(agent.UpdateTTL(s.service, "", api.HealthCritical))
		s.TakenOver(owner)
		s.Contains(s.CLI.Succeed(owner, "members"), "not healthy")
		s.NoError(agent.UpdateTTL(s.service, "", api.HealthPassing))
	}},
	{"service-left", "has left", func(s *historyScene, owner, _ *lab.Host) {
		s.NoError(s.Cluster.Of(owner).API.Agent().ServiceDeregister(s.service))
		s.TakenOver(owner)
		s.Services.Register(owner, "web", api.HealthPassing, scene.AddressTag(s.VIP))
	}},
	{"conflict", scene.StrangerMAC.String(), func(s *historyScene, _, _ *lab.Host) { s.Faults.Claim(1, scene.StrangerMAC) }},
	{"removed-lock", "session was destroyed", func(s *historyScene, owner, _ *lab.Host) {
		s.Faults.DestroySession()
		s.Await(scene.Ended(s.InstanceOn(owner)))
	}},
	{"dead-host", "did not answer", func(s *historyScene, owner, _ *lab.Host) {
		s.OwnerHeard()
		s.NoError(s.InstanceOn(owner).Kill())
		s.Faults.Unplug(owner, "eth0")
		s.TakenOver(owner)
		s.Await(s.Addresses.NotOn(owner))
		s.NoError(owner.Plug("eth0"))
	}},
	{"lost-link", "the link is down", func(s *historyScene, owner, _ *lab.Host) {
		s.Faults.Unplug(owner, "eth0")
		s.TakenOver(owner)
		s.NoError(owner.Plug("eth0"))
	}},
	{"outage", "Consul did not answer", func(s *historyScene, owner, _ *lab.Host) {
		for _, f := range s.fronts {
			f.Answer(500, "text/plain", "No cluster leader")
		}
		s.AwaitWithin(scene.HoldTime+scene.Slack, scene.Ended(s.InstanceOn(owner)))
		for _, f := range s.fronts {
			f.PassOn()
		}
	}},
}

// TestHistory moves an address for every cause, and reads why after all agents have ended.
func TestHistory(t *testing.T) {
	s := &historyScene{Scene: scene.NewWithClients(t)}
	owner, other, reader := s.Servers[0], s.Servers[1], s.Servers[2]
	for _, h := range []*lab.Host{owner, other} {
		s.fronts = append(s.fronts, s.Faults.Front(h))
		s.service = s.Services.Register(h, "web", api.HealthPassing, scene.AddressTag(s.VIP))
		s.standBy(h)
		s.Await(s.OwnedBy(owner))
	}
	s.Regexp(`(?s)\nlab +1 +\d+ .*\nlab +`+s.VIP.String()+` +`+s.service+` +held +`+owner.Name, s.CLI.Succeed(reader, "pools"))
	follow := s.Launch(reader, "history", lab.Command{Args: []string{s.ConsulVIP, "history", "-follow", "-prefix=" + s.Name}})
	var began time.Time
	for _, m := range mishaps {
		s.Await(s.journalled(owner, began))
		began = time.Now()
		m.do(s, owner, other)
		s.AwaitWithin(2*scene.Soon, historyHas(s.Scene, reader, began, owner, m))
		s.standBy(owner)
		if s.Owner() != owner {
			owner, other = other, owner
		}
	}
	words := s.CLI.Succeed(reader, "status", s.VIP.String())
	s.Regexp(fmt.Sprintf(`%s has held it since .*\n.*\n +It came from .*\n +Next in line: %s\.`, owner.Name, other.Name), words)
	s.Await(scene.Outputs(follow, "outage"))
	s.Stop(s.InstanceOn(other))
	s.Stop(s.InstanceOn(owner))

	table := s.CLI.Succeed(reader, "history", s.VIP.String(), "-since=1h")
	t.Logf("history:\n%s\nfollowed:\n%s\nstatus:\n%s", table, follow, words)
	for _, m := range mishaps {
		s.Regexp(m.cause+" .*"+m.detail, table)
	}
	s.Regexp(`dead-host +[\d.]+m?s `, table, "the new owner has measured how long the address was down")
}

// standBy starts an instance on a host unless one runs, and waits until it is fit and can take the address.
func (s *historyScene) standBy(h *lab.Host) {
	s.T.Helper()
	if len(s.Instances) < len(s.fronts) || !s.InstanceOn(h).Running() {
		s.Services.StartPool(h, s.Faults.ViaFront())
	}
	s.Await(scene.Expect(h.Name+" to be fit and in line", func() error {
		out := s.CLI.Run(h, "status", s.VIP.String()).Stdout
		placed := strings.Contains(out, h.Name+" has held it") || strings.Contains(out, "Next in line: "+h.Name)
		if !placed || strings.Contains(out, "is not fit") {
			return fmt.Errorf("%s", out)
		}
		return nil
	}))
}

// journalled is met when the owner's journal has an acquisition since a time. An agent that ends before it has written
// that leaves no trace of the move.
func (s *historyScene) journalled(owner *lab.Host, since time.Time) scene.Condition {
	return scene.Expect(owner.Name+" to write its journal", func() error {
		pair, _, err := s.Cluster.Of(owner).API.KV().Get(s.Name+".history/"+owner.Name, nil)
		if err != nil || pair == nil {
			return fmt.Errorf("no journal: %v", err)
		}
		var journal struct {
			Entries []struct {
				Kind string
				Time time.Time
			}
		}
		if err := json.Unmarshal(pair.Value, &journal); err != nil {
			return err
		}
		for _, e := range journal.Entries {
			if e.Kind == "acquired" && e.Time.After(since) {
				return nil
			}
		}
		return fmt.Errorf("%s", pair.Value)
	})
}

// historyHas is met when a host has left the address since a time, because of a mishap.
func historyHas(s *scene.Scene, reader *lab.Host, since time.Time, from *lab.Host, m mishap) scene.Condition {
	return scene.Expect(fmt.Sprintf("%s to have left because of %s (%s)", from.Name, m.cause, m.detail), func() error {
		r := s.CLI.Run(reader, "history", "-json", "-node="+from.Name, "-since="+since.Format(time.RFC3339Nano))
		var events []event
		if err := json.Unmarshal([]byte(r.Stdout), &events); err != nil {
			return fmt.Errorf("%w: %s", err, r.Stderr)
		}
		for _, e := range events {
			if e.From == from.Name && e.To != "" && e.Cause == m.cause && strings.Contains(e.Detail, m.detail) && e.Addresses[0] == s.VIP.String() {
				return nil
			}
		}
		return fmt.Errorf("%s", r.Stdout)
	})
}

// TestLocalAfterQuickStart asks an agent whose socket has no directory yet.
func TestLocalAfterQuickStart(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	h := s.Servers[0]
	const script = `mount -t tmpfs none /run; unset CONSUL_VIP_SOCKET
(until "$0" status -local 2>/dev/null; do sleep 0.1; done) &
exec "$0" agent -config="$1"`
	p := s.StartAs(h, lab.Command{Args: []string{"unshare", "--mount", "sh", "-e", "-c", script, s.ConsulVIP, s.Configure(h, s.HCL(scene.Config{}))}})
	s.Await(scene.Outputs(p, "prefix "+s.Name+", running since"))
}
