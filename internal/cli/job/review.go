package job

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/lib/setting"
)

// review collects what is wrong with a valid configuration once it runs on Nomad's clients. What can work on no client
// is a problem, and what may not work is a warning. It never looks at this machine, which need not be a client.
type review struct {
	Options
	problems hcl.Diagnostics
	warnings []config.Warning
}

func (r *review) refuse(key, summary, detail string) {
	r.problems = append(r.problems, &hcl.Diagnostic{Severity: hcl.DiagError, Summary: summary + " in " + key, Detail: detail})
}

func (r *review) warn(key, summary, detail string) {
	r.warnings = append(r.warnings, config.Warning{Position: key, Summary: summary, Detail: detail})
}

func (r *review) err() error {
	if len(r.problems) == 0 {
		return nil
	}
	return &config.Error{Diagnostics: r.problems}
}

// variable returns a value of -env as the agent reads it.
func (r *review) variable(name string) string { return setting.Trim(r.Env[name]) }

// checkOptions needs no configuration.
func (r *review) checkOptions() {
	const (
		plain = "Write a host and a port. Nomad replaces nothing in a value of -env. "
		ownIP = `consul { address = "${env("NOMAD_IP_http", "127.0.0.1")}:8500" }`
	)
	for _, name := range []string{"CONSUL_HTTP_ADDR", "CONSUL_VIP_CONSUL_ADDRESS"} {
		if !dialable(r.variable(name)) {
			r.refuse(name, "Impossible address", plain+"For each client's own address, put this into a file instead:\n\n"+ownIP)
		}
	}
	for _, name := range []string{"CONSUL_HTTP_SSL", "CONSUL_HTTP_SSL_VERIFY"} {
		if _, err := setting.Bool(name, r.Env[name]); err != nil {
			r.refuse(name, "Invalid value", "Write true or false.")
		}
	}
	if !dialable(r.variable("NOMAD_ADDR")) {
		r.refuse("NOMAD_ADDR", "Impossible address", plain+"Use one address for all clients, such as https://127.0.0.1:4646.")
	}
}

// hostSyntax matches a name, an IP address with or without a zone, or nothing, which means this host.
var hostSyntax = regexp.MustCompile(`^[\pL\w.:%-]*$`)

// dialable reports whether an address is empty, or could lead to an HTTP API.
func dialable(address string) bool {
	if strings.HasPrefix(address, "unix://") {
		return true
	}
	if !strings.Contains(address, "://") {
		address = "http://" + address
	}
	u, err := url.Parse(address)
	if err != nil {
		return false
	}
	port, err := strconv.ParseUint(cmp.Or(u.Port(), "80"), 10, 16)
	return err == nil && port > 0 && (u.Scheme == "http" || u.Scheme == "https") && hostSyntax.MatchString(u.Hostname())
}

// checkSharing finds names and addresses that only one can use. Those of one host are only warnings, because env() may
// have another value on each client.
func (r *review) checkSharing(cfg *config.Config) {
	ofOneHost := func(key, value string) {
		r.warn(key, "Setting of one host", fmt.Sprintf("All clients get the same files, but only one agent can use %s.", value))
	}
	if cfg.NodeName != "" {
		ofOneHost("node_name", cfg.NodeName)
	}
	for _, e := range cfg.HTTP {
		switch at, _ := netip.ParseAddrPort(e.Address); {
		case e.Address == onClient[listenVariable]:
			r.refuse("http.address", "Duplicate address", "The job already listens at "+listenVariable+". Remove the http block with that address.")
		case at.Addr().IsGlobalUnicast():
			ofOneHost("http.address", e.Address)
		}
	}
}

// checkInterfaces warns of interfaces that the files name, as an import from one host's keepalived does. An IPv6 link-local
// address cannot do without one.
func (r *review) checkInterfaces(cfg *config.Config) {
	const forAll = "CONSUL_VIP_VIP_INTERFACE"
	named := map[string]bool{}
	for _, v := range cfg.VIPs {
		if v.Addr().Is4() || !v.Addr().IsLinkLocalUnicast() {
			named[v.Interface] = true
		}
	}
	for _, p := range cfg.Pools {
		named[p.Template.Interface] = true
	}
	delete(named, "")
	delete(named, r.variable(forAll))
	for _, name := range slices.Sorted(maps.Keys(named)) {
		r.warn("interface", "Setting of one host", fmt.Sprintf("All clients get the same files, and a client without %s cannot take over. "+
			"Remove the key, and each client finds its interface by the subnet. Keep it for an address that is routed to the segment.", name))
	}
}

// checkPriority loads the files as a client with the metadata vip_priority would, and warns if they override that.
func (r *review) checkPriority(env map[string]string, files []config.File) {
	const unusual = 997
	env = maps.Clone(env)
	env["CONSUL_VIP_VIP_PRIORITY"] = strconv.Itoa(unusual)
	texts := config.Texts{}
	for _, f := range files {
		texts[f.Path] = f.Text
	}
	cfg, _, err := texts.Collect(env, slices.Sorted(maps.Keys(texts))...)
	if err != nil { // a file computes with the variable, so it does not ignore it
		return
	}
	if slices.ContainsFunc(cfg.VIPs, func(v config.VIP) bool { return v.Priority != unusual }) ||
		slices.ContainsFunc(cfg.Pools, func(p config.Pool) bool { return p.Template.Priority != unusual }) {
		r.warn("priority", "Setting of one host", "All clients get the same files, and this key overrides their metadata vip_priority. "+
			"Remove the key, and prefer a client with: nomad node meta apply -node-id=NODE vip_priority=10")
	}
}
