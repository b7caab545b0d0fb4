package integration

import (
	"encoding/json"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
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
	*scene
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
		s.Contains(s.succeed(other, "move", s.vip.String(), "-pin=false", "-json"), `"to": "`+other.Name+`"`)
	}},
	{"drain", "drained, by ", func(s *historyScene, owner, _ *lab.Host) {
		s.succeed(owner, "drain")
		s.Regexp(owner.Name+` +alive +\S+ +yes +- +lab`, s.succeed(owner, "members"))
		s.succeed(owner, "undrain")
	}},
	{"stop", "terminated", func(s *historyScene, owner, _ *lab.Host) { s.stop(s.instanceOn(owner)) }},
	{"dead-process", "its host still answered", func(s *historyScene, owner, _ *lab.Host) { s.NoError(s.instanceOn(owner).Kill()) }},
	{"dead-process", "frozen", func(s *historyScene, owner, _ *lab.Host) {
		p := s.instanceOn(owner)
		s.freeze(p)
		s.takenOver(owner)
		s.signal(p, syscall.SIGCONT)
		s.await(ended(p))
	}},
	{"failed-check", "not healthy", func(s *historyScene, owner, _ *lab.Host) {
		agent := s.Cluster.Of(owner).API.Agent()
		s.NoError(agent.UpdateTTL(s.service, "", api.HealthCritical))
		s.takenOver(owner)
		s.Contains(s.succeed(owner, "members"), "not healthy")
		s.NoError(agent.UpdateTTL(s.service, "", api.HealthPassing))
	}},
	{"service-left", "has left", func(s *historyScene, owner, _ *lab.Host) {
		s.NoError(s.Cluster.Of(owner).API.Agent().ServiceDeregister(s.service))
		s.takenOver(owner)
		s.register(owner, "web", api.HealthPassing, addressTag(s.vip))
	}},
	{"conflict", strangerMAC.String(), func(s *historyScene, _, _ *lab.Host) { s.claim(1, strangerMAC) }},
	{"removed-lock", "session was destroyed", func(s *historyScene, owner, _ *lab.Host) {
		s.destroySession()
		s.await(ended(s.instanceOn(owner)))
	}},
	{"dead-host", "did not answer", func(s *historyScene, owner, _ *lab.Host) {
		s.NoError(s.instanceOn(owner).Kill())
		s.unplug(owner, "eth0")
		s.takenOver(owner)
		s.await(s.notOn(owner))
		s.NoError(owner.Plug("eth0"))
	}},
	{"lost-link", "the link is down", func(s *historyScene, owner, _ *lab.Host) {
		s.unplug(owner, "eth0")
		s.takenOver(owner)
		s.NoError(owner.Plug("eth0"))
	}},
	{"outage", "Consul did not answer", func(s *historyScene, owner, _ *lab.Host) {
		for _, f := range s.fronts {
			f.Answer(500, "text/plain", "No cluster leader")
		}
		s.awaitWithin(holdTime+slack, ended(s.instanceOn(owner)))
		for _, f := range s.fronts {
			f.PassOn()
		}
	}},
}

// TestHistory moves an address for every cause, and reads why after all agents have ended.
func TestHistory(t *testing.T) {
	s := &historyScene{scene: newClientsScene(t)}
	owner, other, reader := s.Servers[0], s.Servers[1], s.Servers[2]
	for _, h := range []*lab.Host{owner, other} {
		s.fronts = append(s.fronts, s.front(h))
		s.service = s.register(h, "web", api.HealthPassing, addressTag(s.vip))
		s.standBy(h)
		s.await(s.ownedBy(owner))
	}
	s.Regexp(`(?s)\nlab +1 +\d+ .*\nlab +`+s.vip.String()+` +`+s.service+` +held +`+owner.Name, s.succeed(reader, "pools"))
	follow := s.launch(reader, "history", lab.Command{Args: []string{s.ConsulVIP, "history", "-follow", "-prefix=" + s.name}})
	for _, m := range mishaps {
		began := time.Now()
		m.do(s, owner, other)
		s.awaitWithin(2*soon, s.historyHas(reader, began, owner, m))
		s.standBy(owner)
		if s.owner() != owner {
			owner, other = other, owner
		}
	}
	words := s.succeed(reader, "status", s.vip.String())
	s.Regexp(fmt.Sprintf(`%s has held it since .*\n.*\n +It came from .*\n +Next in line: %s\.`, owner.Name, other.Name), words)
	s.await(outputs(follow, "outage"))
	s.stop(s.instanceOn(other))
	s.stop(s.instanceOn(owner))

	table := s.succeed(reader, "history", s.vip.String(), "-since=1h")
	t.Logf("history:\n%s\nfollowed:\n%s\nstatus:\n%s", table, follow, words)
	for _, m := range mishaps {
		s.Regexp(m.cause+" .*"+m.detail, table)
	}
}

// standBy starts an instance on a host unless one runs, and waits until it is fit and can take the address.
func (s *historyScene) standBy(h *lab.Host) {
	s.t.Helper()
	if len(s.instances) < len(s.fronts) || !s.instanceOn(h).Running() {
		s.startPool(h, s.viaFront())
	}
	s.await(condition{h.Name + " to be fit and in line", func() error {
		out := s.command(h, "status", s.vip.String()).stdout
		placed := strings.Contains(out, h.Name+" has held it") || strings.Contains(out, "Next in line: "+h.Name)
		if !placed || strings.Contains(out, "is not fit") {
			return fmt.Errorf("%s", out)
		}
		return nil
	}})
}

// historyHas is met when a host has left the address since a time, because of a mishap.
func (s *scene) historyHas(reader *lab.Host, since time.Time, from *lab.Host, m mishap) condition {
	return condition{fmt.Sprintf("%s to have left because of %s (%s)", from.Name, m.cause, m.detail), func() error {
		r := s.command(reader, "history", "-json", "-node="+from.Name, "-since="+since.Format(time.RFC3339Nano))
		var events []event
		if err := json.Unmarshal([]byte(r.stdout), &events); err != nil {
			return fmt.Errorf("%w: %s", err, r.stderr)
		}
		for _, e := range events {
			if e.From == from.Name && e.To != "" && e.Cause == m.cause && strings.Contains(e.Detail, m.detail) && e.Addresses[0] == s.vip.String() {
				return nil
			}
		}
		return fmt.Errorf("%s", r.stdout)
	}}
}

// TestLocalAfterQuickStart asks an agent whose socket has no directory yet.
func TestLocalAfterQuickStart(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	h := s.Servers[0]
	const script = `mount -t tmpfs none /run; unset CONSUL_VIP_SOCKET
(until "$0" status -local 2>/dev/null; do sleep 0.1; done) &
exec "$0" agent -config="$1"`
	p := s.startAs(h, lab.Command{Args: []string{"unshare", "--mount", "sh", "-e", "-c", script, s.ConsulVIP, s.configure(h, s.hcl(config{}))}})
	s.await(outputs(p, "prefix "+s.name+", running since"))
}
