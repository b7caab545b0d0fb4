package platform

// An operator who follows a recipe of the manual, on hosts with systemd and a Consul with ACLs.

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// recipe is a scene that a page sets up. The pages use the lab's names and addresses.
type recipe struct {
	*scene.Scene
	page    *manualPage
	systems []*scene.System // on the hosts that serve the address
	env     []string        // of the operator's shell
	cables  []string        // the interfaces that a test has added to those hosts

	certificates *lab.Certificates // nil without TLS
}

// newRecipe starts a lab whose Consul agents have the page's first file, and boots its hosts.
func newRecipe(t *testing.T, name string, c lab.ClusterConfig) *recipe {
	t.Helper()
	page := openPage(t, name)
	settings := page.file("/etc/consul.d/vip-bind.hcl")
	c.Token = scene.ManagementToken
	c.Settings = func(h *lab.Host) string { return withOwnAddress(settings, h) }
	return bootRecipe(t, page, c)
}

// bootRecipe starts a lab with a gateway, and boots its hosts.
func bootRecipe(t *testing.T, page *manualPage, c lab.ClusterConfig) *recipe {
	t.Helper()
	needsDebian(t)
	r := &recipe{page: page}
	c.Gateway = true
	r.Scene = scene.NewWith(t, scene.OwnLab(t, c), scene.EveryAddress, netip.MustParseAddr("10.77.0.100"))
	r.Name = "consul-vip"
	for _, h := range r.Servers {
		t.Cleanup(func() { r.Faults.Forgets(h) }) // after its system has ended
		r.systems = append(r.systems, r.bootInstalled(h))
	}
	return r
}

// withOwnAddress makes a file for h1 into that of a host.
func withOwnAddress(text string, h *lab.Host) string {
	h1 := h.ConsulAddr.As4()
	h1[3] = 11
	return strings.ReplaceAll(text, netip.AddrFrom4(h1).String(), h.ConsulAddr.String())
}

// bootInstalled boots a host that has Consul's command, Nomad's if there is one, and the files of the package.
func (r *recipe) bootInstalled(h *lab.Host) *scene.System {
	r.T.Helper()
	examples, err := filepath.Abs("../../examples")
	r.NoError(err)
	files := map[string]string{
		"/usr/bin/consul":                       r.Consul,
		"/usr/bin/consul-vip":                   r.ConsulVIP,
		"/usr/local/bin/consul-vip":             r.ConsulVIP, // where the unit of the examples expects it
		"/usr/lib/systemd/system/" + scene.Unit: filepath.Join(examples, scene.Unit),
		"/usr/share/doc/consul-vip/examples":    examples,
	}
	if nomad, err := lab.Nomad.Find(); err == nil {
		files["/usr/bin/nomad"] = nomad
	}
	b := &scene.System{Scene: r.Scene, Host: h}
	b.Boot(files)
	b.Does("mkdir", "-p", "/etc/consul-vip")
	r.T.Cleanup(func() {
		if r.T.Failed() && b.Running() {
			r.keepJournal(b)
		}
	})
	return b
}

// keepJournal adds the journal of a system, and the logs of Nomad's tasks, to the report of a failure.
func (r *recipe) keepJournal(b *scene.System) {
	out, err := b.Run(context.Background(), "sh", "-c",
		"journalctl --output=short-precise _UID=0 + _SYSTEMD_UNIT=consul.service + _SYSTEMD_UNIT="+scene.Unit+"; cat /var/lib/nomad/alloc/*/alloc/logs/* 2>/dev/null; true")
	r.Logs = append(r.Logs, func() string { return fmt.Sprintf("journal of %s (error: %v):\n%s", b.Host.Name, err, out) })
}

// write writes a file. A relative path begins in root's home.
func write(b *scene.System, path, text string) {
	b.Scene.T.Helper()
	b.Does("sh", "-ec", `cd /root; mkdir -p "$(dirname "$1")"; printf %s "$2" >"$1"`, "sh", path, text)
}

// writes writes the page's next file on every host.
func (r *recipe) writes(path string) {
	r.T.Helper()
	text := r.page.file(path)
	for _, b := range r.systems {
		write(b, path, withOwnAddress(text, b.Host))
	}
}

// shell runs commands as root, up to the first that fails. It has none of this machine's variables.
func (r *recipe) shell(b *scene.System, commands string) (string, error) {
	return b.Run(r.T.Context(), slices.Concat([]string{"env", "-i", "-C", "/root", "HOME=/root", "PATH=/usr/sbin:/usr/bin:/sbin:/bin"},
		r.env, []string{"bash", "-e", "-o", "pipefail", "-c", commands})...)
}

// runs runs the page's next commands on one system after the other.
func (r *recipe) runs(begins string, on ...*scene.System) {
	r.T.Helper()
	commands := r.page.next(begins)
	for _, b := range on {
		r.does(b, commands)
	}
}

// does runs commands that must succeed.
func (r *recipe) does(b *scene.System, commands string) string {
	r.T.Helper()
	out, err := r.shell(b, commands)
	r.NoError(err, "on %s: %s", b.Host.Name, out)
	return out
}

// prints is met when commands succeed and their output matches an expression.
func (r *recipe) prints(b *scene.System, commands, want string) scene.Condition {
	return scene.Expect(fmt.Sprintf("%q on %s to print %q", commands, b.Host.Name, want), func() error {
		out, err := r.shell(b, commands)
		if err != nil || !regexp.MustCompile(want).MatchString(out) {
			return fmt.Errorf("%s (error: %v)", out, err)
		}
		return nil
	})
}

// sees repeats the page's next commands on each system until they print what the page promises.
func (r *recipe) sees(begins, want string, on ...*scene.System) {
	r.T.Helper()
	commands := r.page.next(begins)
	for _, b := range on {
		r.Await(r.prints(b, commands, want))
	}
}

// follows turns to a section of another page, until the returned function is called.
func (r *recipe) follows(section string) (back func()) {
	r.T.Helper()
	page := r.page
	r.page = openPage(r.T.T, section)
	return func() { r.page = page }
}

// alertDelay finds how long the condition of an alert must last. examples/alerts_test.yml tests those times.
var alertDelay = regexp.MustCompile(`(?m)^( +for:) \w+$`)

// addsAlerts starts Prometheus on a system, and waits until it sees all hosts ready to take over.
func (r *recipe) addsAlerts(b *scene.System, cluster string) *prometheus {
	r.T.Helper()
	p := r.startsPrometheus(b, cluster)
	r.allReady(p)
	return p
}

// startsPrometheus starts Debian's Prometheus on a system, and waits until it sees all hosts. Only its intervals and the
// delays of the alerts are shorter than the page has them.
func (r *recipe) startsPrometheus(b *scene.System, cluster string) *prometheus {
	r.T.Helper()
	defer r.follows("guides/monitoring.md#Fixed targets")()
	const config = "/etc/prometheus/prometheus.yml"
	settings, target, _ := strings.Cut(r.page.file(config), "static_configs:\n")
	settings += "static_configs:\n"
	for _, h := range r.Servers {
		settings += strings.NewReplacer("10.77.0.11", h.ConsulAddr.String(), "h1", h.Name, "web", cluster).Replace(target)
	}
	write(b, "/etc/prometheus/consul-vip.rules.yml", alertDelay.ReplaceAllString(scene.Example(r.T.T, "alerts.yml"), "$1 2s"))
	write(b, config, strings.ReplaceAll(settings, "_interval: 15s", "_interval: 1s"))
	r.runs("promtool check config", b)
	p := prometheusOn(r.Scene, b.Host, cluster)
	r.AwaitWithin(2*scene.Soon, p.says(`count by (instance) (consul_vip_members{cluster=%q})`, r.onEveryHost(1)))
	return p
}

// onEveryHost is a result of Prometheus with one value for all hosts.
func (r *recipe) onEveryHost(value int) map[string]string {
	values := make(map[string]string)
	for _, h := range r.Servers {
		values[h.Name] = fmt.Sprint(value)
	}
	return values
}

// allReady waits until every host knows the others and could take over, and no alert fires.
func (r *recipe) allReady(p *prometheus) {
	r.T.Helper()
	r.AwaitWithin(2*scene.Soon, p.says(`consul_vip_members{cluster=%q}`, r.onEveryHost(len(r.Servers))))
	r.Await(p.says(`min by (instance) (consul_vip_candidate{cluster=%q})`, r.onEveryHost(1)))
	// These two remember an election of Consul's leader, or the moves of the test, for minutes.
	r.Await(p.says(`ALERTS{cluster=%q, alertstate="firing", alertname!~"ConsulVIP(ConsulErrors|Flapping)"}`, nil))
	r.OwnerHeard()
}

// fires is met when an alert fires for this host alone, or for none in particular if that is "".
func (p *prometheus) fires(alert, host string) scene.Condition {
	return p.says(`group by (instance) (ALERTS{cluster=%q, alertstate="firing", alertname="`+alert+`"})`, map[string]string{host: "1"})
}

// systemOf returns the system of a host that serves the address.
func (r *recipe) systemOf(h *lab.Host) *scene.System { return r.systems[slices.Index(r.Servers, h)] }

// cutsPower ends a system with its Consul agent. Its cables are out first.
func (r *recipe) cutsPower(b *scene.System) {
	r.T.Helper()
	for _, ifname := range append(scene.CablesOf(b.Host), r.cables...) {
		r.NoError(b.Host.Unplug(ifname))
	}
	r.NoError(b.Kill())
	r.NoError(r.Cluster.Of(b.Host).Kill())
	r.Faults.Forgets(b.Host)
}

// visitor says who requests what while the address moves.
type visitor struct {
	from *lab.Host
	url  string
}

// serving waits until a host other than old serves the address, whatever Consul says, and returns its system.
func (r *recipe) serving(old *scene.System) (b *scene.System) {
	r.T.Helper()
	r.AwaitWithin(2*scene.Soon, scene.Expect("a new host to serve "+r.VIP.String(), func() error {
		h := r.HostNamed(r.Pinger.AnsweredBy())
		if h == nil || r.systemOf(h) == old {
			return fmt.Errorf("the client answered by %q", r.Pinger.AnsweredBy())
		}
		b = r.systemOf(h)
		return r.ServesAll(h).Seen()
	}))
	return b
}

// moves requires that an event on the host that serves moves the address, and that a visitor gets answers before and
// after. It logs what the clients have measured.
func (r *recipe) moves(event string, v visitor, cause func(*scene.System)) (from, to *scene.System) {
	r.T.Helper()
	r.RestartClient()
	visits, stop := visit(r.Scene, v.from, v.url)
	defer stop()
	r.Await(visits.answered())
	from = r.serving(nil)
	cause(from)
	to = r.serving(from)
	r.Await(visits.answered())
	visits.mu.Lock()
	defer visits.mu.Unlock()
	r.T.Logf("%s: pings %v; HTTP answers at most %v apart", event, r.Pinger.Report(), visits.gap.Round(time.Millisecond))
	return from, to
}

// byCommand returns an event that runs the page's next commands.
func (r *recipe) byCommand(begins string) func(*scene.System) {
	return func(b *scene.System) { r.runs(begins, b) }
}

// serveHTTP answers at an address of a host until the end of the test.
func (r *recipe) serveHTTP(h *lab.Host, address string, handler http.HandlerFunc) {
	r.T.Helper()
	l, err := h.Listen("tcp", address)
	r.NoError(err)
	server := &http.Server{Handler: handler}
	go func() { _ = server.Serve(l) }() // until Close
	r.T.Cleanup(func() { r.NoError(server.Close()) })
}
