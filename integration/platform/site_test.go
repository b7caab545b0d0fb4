package platform

// Three hosts that are the servers of Consul and of Nomad, and that can reboot.

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// As in HashiCorp's packages, neither unit is ordered after the other, and both stop only their main process.
const (
	afterNetwork = "[Unit]\nWants=network-online.target\nAfter=network-online.target\n"
	consulUnit   = afterNetwork + "[Service]\nType=notify\nUser=consul\nExecStart=/usr/bin/consul agent -config-dir=/etc/consul.d\n" +
		"KillMode=process\nKillSignal=SIGTERM\nRestart=on-failure\n"
)

const (
	joinsSite = `server_join {
  retry_join     = ["10.77.0.11", "10.77.0.12", "10.77.0.13"]
  retry_interval = "1s"
}
`
	siteServer = "server {\n  enabled = true\n  bootstrap_expect = 3\n" + joinsSite + "}\n"
	rawExec    = "plugin \"raw_exec\" {\n  config { enabled = true }\n}\n"
)

// disk has the directories that outlast a boot.
var disk = []string{"/etc/consul.d/", "/root/", "/var/lib/consul/", "/var/lib/nomad/"}

// site is a recipe in which each host's systemd runs Consul too, and so decides what stops first in a shutdown.
type site struct {
	*recipe
	installs func(*scene.System) // at each boot, before Consul and Nomad start
	boots    int
}

// newSite boots the hosts, and waits until Consul and Nomad are ready.
func newSite(t *testing.T, c lab.ClusterConfig, installs func(*scene.System)) *site {
	t.Helper()
	scene.NeedsNomad(t)
	needsDebian(t)
	s := &site{recipe: new(recipe), installs: installs}
	c.Gateway = true
	s.Scene = scene.NewWith(t, scene.OwnLab(t, c), scene.EveryAddress, netip.MustParseAddr("10.77.0.100"))
	s.Name = "consul-vip"
	s.NoError(s.Cluster.KillServers()) // only their files and the clients of their API are used
	s.systems = make([]*scene.System, len(s.Servers))
	for _, h := range s.Servers {
		t.Cleanup(func() { s.Faults.Forgets(h) }) // after its systems have ended
		s.boot(h)
	}
	s.ConsulReady()
	s.nomadIsReady(s.systems[0])
	s.nomadFindsConsul()
	return s
}

// nomadFindsConsul waits until every client can run a job with a service. A client that has started before Consul
// is listed as ready at once, but looks for Consul again only after 15 s.
func (s *site) nomadFindsConsul() {
	s.T.Helper()
	const attributes = "nomad node status -quiet | xargs -n 1 nomad node status -verbose"
	s.AwaitWithin(2*scene.Soon, s.prints(s.systems[0], attributes, `(?s)(\nconsul\.version .*){3}`))
}

// boot boots a host. It does not wait for Consul or Nomad.
func (s *site) boot(h *lab.Host) *scene.System {
	s.T.Helper()
	files := map[string]string{
		"/usr/bin/consul": s.Consul, "/usr/bin/nomad": scene.Program(s.T.T, lab.Nomad),
		"/usr/bin/consul-vip": s.ConsulVIP, "/usr/local/bin/consul-vip": s.ConsulVIP,
	}
	if traefik, err := lab.Traefik.Find(); err == nil {
		files["/usr/local/bin/traefik"] = traefik
	}
	for _, dir := range disk {
		files[dir] = filepath.Join(h.Dir, "disk", dir)
		s.NoError(os.MkdirAll(files[dir], 0o755))
	}
	s.NoError(h.Plug("eth0"))
	b := &scene.System{Scene: s.Scene, Host: h}
	b.Boot(files)
	s.T.Cleanup(func() {
		if s.T.Failed() && b.Running() {
			s.keepJournal(b)
		}
	})
	s.systems[slices.Index(s.Servers, h)] = b

	s.installsConsul(b)
	s.installsNomad(b, joinsSite, siteServer)
	write(b, "/etc/nomad.d/raw-exec.hcl", rawExec)
	write(b, "/etc/systemd/system/nomad.service.d/network.conf", afterNetwork)
	// Nomad 1.6.3 kills whatever has the process ID that one of its plugins had before the boot.
	s.boots++
	s.does(b, fmt.Sprintf("unshare --mount --mount-proc sh -c 'echo %d >/proc/sys/kernel/ns_last_pid'", 3000*s.boots))
	s.installs(b)
	s.does(b, "systemctl daemon-reload; systemctl start --no-block consul nomad")
	return b
}

// installsConsul gives a system a unit for Consul, with the settings that the lab has chosen for its host.
func (s *site) installsConsul(b *scene.System) {
	s.T.Helper()
	var settings map[string]any
	s.NoError(json.Unmarshal([]byte(scene.ReadFile(s.T.T, b.Host.Dir, "consul.json")), &settings))
	settings["data_dir"] = "/var/lib/consul"
	delete(settings, "log_file")
	text, err := json.MarshalIndent(settings, "", "  ")
	s.NoError(err)
	write(b, "/etc/consul.d/cluster.json", string(text))
	write(b, "/usr/lib/systemd/system/consul.service", consulUnit)
	s.does(b, "id consul || useradd --system consul; chown -R consul /var/lib/consul /etc/consul.d")
}

// installsDropIn adds the package's drop-in to Consul's unit.
func installsDropIn(b *scene.System) {
	b.Scene.T.Helper()
	write(b, "/usr/lib/systemd/system/consul.service.d/consul-vip.conf", scene.Example(b.Scene.T.T, "consul-shutdown.conf"))
}

// shutsDown runs commands that end a system, and takes its host off the network when it has ended.
func (s *site) shutsDown(b *scene.System, commands string) {
	s.T.Helper()
	s.UseServerBut(b.Host)
	b.Does("test", "-e", "/etc/systemd/system/lab.target") // so this is not the machine's own systemd
	if out, err := s.shell(b, commands); err != nil {
		s.T.Logf("the shutdown may have killed its own command: %v: %s", err, out)
	}
	s.AwaitWithin(4*scene.Soon, scene.Ended(b.Process))
	s.NoError(b.Host.Unplug("eth0"))
	s.Faults.Forgets(b.Host)
}

// whole waits until every host has a Consul server that votes, an agent that could take over, and a Nomad client that has found Consul.
// A client that finds Consul during the update of a system job makes Nomad update several hosts at once.
func (s *site) whole() {
	s.T.Helper()
	s.ConsulReady()
	for _, b := range s.systems { // a member's key can outlast a quick reboot
		s.AwaitWithin(3*scene.Soon, s.prints(b, "consul-vip status -local", s.VIP.String()))
	}
	s.nomadFindsConsul()
	s.allContend()
}

// ownerIs moves the address to the host of Consul's "leader", or of a "follower".
func (s *site) ownerIs(role string) *scene.System {
	s.T.Helper()
	return s.movesTo(s.ByRole(role)[0])
}

// movesTo moves the address to a host, and returns its system.
func (r *recipe) movesTo(h *lab.Host) *scene.System {
	r.T.Helper()
	b := r.systemOf(h)
	r.Await(r.prints(b, fmt.Sprintf("consul-vip move %s -to=%s", r.VIP, h.Name), ""))
	r.Await(r.OwnedBy(h))
	return b
}
