package platform

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

const (
	traefikPing = "http://10.77.0.100:8082/ping"
	tokenFile   = "/etc/consul-vip.token"
)

// ingress is a site whose operator follows docs/start/ingress.md.
type ingress struct {
	*site
	tokens map[*lab.Host]string // which a boot must restore, because it resets /etc
}

// TestIngressTutorial runs the tutorial as it is printed, compares the output that it shows, and tries what its text promises.
// Consul has ACLs, so that no step is left out.
func TestIngressTutorial(t *testing.T) {
	t.Parallel()
	s := newIngress(t)
	first := s.systems[0]

	write(first, "traefik.nomad.hcl", s.page.file("traefik.nomad.hcl"))
	s.runs("nomad job run", first)
	s.shows(s.page.transcript("curl"), s.systems...)

	s.writes("vip.hcl")
	s.shows(s.page.transcript("consul-vip validate"), first)
	s.givesAccess()
	s.obeysDoctor()

	s.runs("chmod 700", s.systems...)
	s.NotContains(s.does(first, "exec 2>&1\n"+s.page.next("consul-vip job")), "Warning")
	s.shows(s.page.transcript("consul-vip status"), first)
	s.allContend()
	s.Await(s.prints(first, "consul-vip doctor", `ok +checks +this host passes`))

	client := visitor{s.Client, traefikPing}
	s.moves("the kill of Traefik", client, s.byCommand("alloc="))
	s.shows(s.page.transcript("consul-vip history"), first)

	tries(s.Scene, "an update of Traefik", s.updatesTraefik)
	tries(s.Scene, "a restart of Consul", s.restartsConsul)

	began := time.Now()
	rebooted, _ := s.moves("the reboot", client, func(b *scene.System) { s.shutsDown(b, s.page.next("systemctl reboot")) })
	s.shows(s.page.transcript("consul-vip status"), s.boot(rebooted.Host))
	s.Holds(s.tasks().logs(rebooted.Host, began, "lock transferred"))
	s.losesTwoHosts(client)
}

// newIngress starts the cluster that the tutorial assumes. As by default, its Consul has no bind_addr.
func newIngress(t *testing.T) *ingress {
	t.Helper()
	scene.Program(t, lab.Traefik)
	page := openPage(t, "start/ingress.md")
	const driverFile = "/etc/nomad.d/raw-exec.hcl"
	driver := page.file(driverFile)
	s := &ingress{tokens: make(map[*lab.Host]string)}
	s.site = newSite(t, lab.ClusterConfig{Token: scene.ManagementToken}, func(b *scene.System) {
		b.Does("sed", "-i", "/bind_addr/d", "/etc/consul.d/cluster.json")
		write(b, "/etc/nomad.d/token.hcl", fmt.Sprintf("consul { token = %q }\n", scene.ManagementToken))
		write(b, driverFile, driver)
		write(b, "/usr/lib/systemd/system/"+scene.Unit, scene.Example(t, scene.Unit))
		write(b, tokenFile, s.tokens[b.Host])
		installsDropIn(b)
	})
	s.page = page
	return s
}

// givesAccess is the step for ACLs.
func (s *ingress) givesAccess() {
	s.T.Helper()
	policy := scene.Example(s.T.T, "host-policy.hcl") + s.page.next(`service "traefik"`)
	line := s.page.next("consul { token_file")
	for _, b := range s.systems {
		write(b, "/usr/share/doc/consul-vip/examples/host-policy.hcl", policy)
		write(b, "vip.hcl", s.does(b, "cat vip.hcl")+line)
	}
	s.createsTokens()
	for _, b := range s.systems {
		s.tokens[b.Host] = b.Does("cat", tokenFile)
	}
	s.env = []string{"CONSUL_HTTP_TOKEN=" + scene.ManagementToken}
	s.shows(s.page.transcript("consul-vip doctor"), s.systems[0])
}

// obeysDoctor applies doctor's fix to one host after the other. Consul's leader is last, so that there is only one election.
func (s *ingress) obeysDoctor() {
	s.T.Helper()
	doctor, fix, voters := s.page.transcript("consul-vip doctor"), s.page.next("echo 'bind_addr"), s.page.transcript("consul operator")
	s.shows(doctor, s.systems[0])
	for _, h := range s.ByRole("follower") {
		b := s.systemOf(h)
		s.does(b, withOwnAddress(fix, h))
		s.Await(s.prints(b, doctor[0].command, `ok +consul-bind`))
		s.shows(voters, b)
	}
}

// updatesTraefik requires that no connection is refused while Nomad replaces Traefik on all hosts.
func (s *ingress) updatesTraefik() {
	s.allContend()
	visits, stop := visit(s.Scene, s.Client, traefikPing)
	defer stop()
	s.Await(visits.answered())
	began := time.Now()
	flag := fmt.Sprintf("--entryPoints.update%d.address=:0", began.Unix()) // another one in each try
	first := s.systems[0]
	write(first, "update.nomad.hcl", strings.Replace(s.does(first, "cat traefik.nomad.hcl"), "args = [", fmt.Sprintf("args = [%q,", flag), 1))
	s.does(first, "nomad job run -detach update.nomad.hcl")
	for _, b := range s.systems {
		s.AwaitWithin(3*scene.Soon, s.prints(b, "pgrep -ax traefik", flag))
	}
	s.allContend()
	s.Await(visits.answered())
	stop()
	s.T.Logf("%d answers, at most %v apart", visits.answers, visits.gap.Round(time.Millisecond))
	if visits.refused > 0 {
		s.Missed(fmt.Sprintf("an update that refuses no connection (saw %d)", visits.refused), began, time.Now())
	}
}

// restartsConsul requires that nothing moves while the owner's Consul, a follower, is away for several runs of the checks.
func (s *ingress) restartsConsul() {
	s.allContend()
	owner := s.ownerIs("follower")
	events, began := s.Addresses.Monitor(owner.Host), time.Now()
	s.does(owner, "systemctl stop consul; sleep 2; systemctl start consul")
	s.ConsulReady()
	s.allContend()
	s.Pass(scene.Calm)
	if scene.Removed(events, s.VIP, true).Seen() == nil {
		s.Missed("a restart of Consul that moves nothing", began, time.Now())
	}
	s.Owns(owner.Host)
}

// losesTwoHosts cuts the power of two owners, of which the first is Consul's leader. Then the second returns.
func (s *ingress) losesTwoHosts(client visitor) {
	s.T.Helper()
	s.whole()
	s.ownerIs("leader")
	s.OwnerHeard()
	_, next := s.moves("the death of Consul's leader", client, s.cutsPower)
	s.ConsulServer = s.Cluster.Of(next.Host)
	s.Owner()
	s.OwnerHeard()
	second, last := s.moves("the loss of the quorum", client, s.cutsPower)
	s.Await(s.prints(last, "consul-vip status -local", `10.77.0.100 +standing_in`))
	s.boot(second.Host)
	s.AwaitWithin(2*scene.Soon, s.OwnedBy(last.Host))
}
