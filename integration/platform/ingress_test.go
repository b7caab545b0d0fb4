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
	traefikFile = "traefik.nomad.hcl"
)

// ingress is a site whose operator follows docs/start/ingress.md.
type ingress struct {
	*site
	runTraefik string                          // the command for Traefik's job
	secrets    map[*lab.Host]map[string]string // the files by path that a boot must restore, because it resets /etc
}

// TestIngressTutorial runs the tutorial as it is printed, compares the output that it shows, and tries what its text promises.
// Consul has ACLs that deny by default, so that no step is left out.
func TestIngressTutorial(t *testing.T) {
	t.Parallel()
	s := newIngress(t)
	s.opens()

	client := visitor{s.Client, traefikPing}
	s.moves("the kill of Traefik", client, s.byCommand("alloc="))
	s.shows(s.page.transcript("consul-vip history"), s.systems[0])

	tries(s.Scene, "a restart of Consul", s.restartsConsul)

	began := time.Now()
	rebooted, _ := s.moves("the reboot", client, func(b *scene.System) { s.shutsDown(b, s.page.next("systemctl reboot")) })
	s.shows(s.page.transcript("consul-vip status"), s.boot(rebooted.Host))
	s.Holds(s.tasks().logs(rebooted.Host, began, "lock transferred"))

	s.whole()
	s.applicationRuns()
	s.addsHTTPS()
	tries(s.Scene, "a deployment", func() { s.deploys(1) })
	s.losesTwoHosts(client)
}

// newIngress starts the cluster that the tutorial assumes. Its Consul binds to all addresses, as by default. That
// setting stands in the file of Consul's package, which the tutorial's file must override.
func newIngress(t *testing.T) *ingress {
	t.Helper()
	scene.Program(t, lab.Traefik)
	page := openPage(t, "start/ingress.md")
	const driverFile = "/etc/nomad.d/raw-exec.hcl"
	driver := page.file(driverFile)
	s := &ingress{secrets: make(map[*lab.Host]map[string]string)}
	s.site = newSite(t, lab.ClusterConfig{Token: scene.ManagementToken}, func(b *scene.System) {
		b.Does("sed", "-i", "/bind_addr/d", "/etc/consul.d/cluster.json")
		write(b, "/etc/consul.d/consul.hcl", `bind_addr = "0.0.0.0"`)
		b.Does("sed", "-i", "s/^hosts:.*/hosts: files/", "/etc/nsswitch.conf") // Python would wait for a DNS server at its start
		write(b, "/etc/nomad.d/token.hcl", fmt.Sprintf("consul { token = %q }\n", scene.ManagementToken))
		write(b, driverFile, driver)
		write(b, "/usr/lib/systemd/system/"+scene.Unit, scene.Example(t, scene.Unit))
		for path, text := range s.secrets[b.Host] {
			write(b, path, text)
		}
		installsDropIn(b)
	})
	s.page = page
	return s
}

// opens follows the tutorial until the address serves the application's page.
func (s *ingress) opens() {
	s.T.Helper()
	first := s.systems[0]
	write(first, traefikFile, s.page.file(traefikFile))
	s.runTraefik = s.page.next("nomad job run")
	s.does(first, s.runTraefik)
	s.shows(s.page.transcript("curl"), s.systems...)

	write(first, "vip.hcl", s.page.file("vip.hcl"))
	s.shows(s.page.transcript("consul-vip validate"), first)
	s.givesAccess()
	s.obeysDoctor()

	s.runs("chmod 700", s.systems...)
	s.NotContains(s.does(first, "exec 2>&1\n"+s.page.next("consul-vip deploy")), "Warning")
	s.shows(s.page.transcript("consul-vip status"), first)
	s.allContend()

	write(first, "hello.nomad.hcl", s.page.file("hello.nomad.hcl"))
	s.runs("nomad job run", first)
	for _, b := range s.systems {
		s.Await(s.prints(b, "consul-vip doctor", `ok +checks +this host passes`))
	}
	s.shows(s.page.transcript("curl"), first)
	s.applicationRuns()
}

// edited replaces a text, which a job must have.
func (s *ingress) edited(job, text, by string) string {
	s.T.Helper()
	s.Contains(job, text)
	return strings.Replace(job, text, by, 1)
}

// addsToTraefik adds the page's next block to Traefik's job, in front of a text.
func (s *ingress) addsToTraefik(begins, before string) {
	s.T.Helper()
	first := s.systems[0]
	write(first, traefikFile, s.edited(s.does(first, "cat "+traefikFile), before, s.page.next(begins)+before))
}

// keeps makes files of a host outlast its boots.
func (s *ingress) keeps(b *scene.System, paths ...string) {
	s.T.Helper()
	if s.secrets[b.Host] == nil {
		s.secrets[b.Host] = make(map[string]string)
	}
	for _, path := range paths {
		s.secrets[b.Host][path] = b.Does("cat", path)
	}
}

// obeysDoctor applies doctor's fix to one host after the other. Consul's leader is last, so that there is only one election.
func (s *ingress) obeysDoctor() {
	s.T.Helper()
	doctor, fix, voters := s.page.transcript("consul-vip doctor"), s.page.next("echo 'bind_addr"), s.page.transcript("consul operator")
	s.shows(doctor, s.systems[0])
	for _, h := range s.ByRole("follower") {
		b := s.systemOf(h)
		s.does(b, withOwnAddress(fix, h))
		s.shows(voters, b)
	}
	s.Await(s.prints(s.systems[0], doctor[0].command, `ok +consul-bind`))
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
