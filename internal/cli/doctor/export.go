package doctor

import (
	"cmp"
	"context"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/lib/setting"
	"github.com/consul-vip/consul-vip/lease/consul"
)

const (
	addressVariable   = "CONSUL_HTTP_ADDR"
	sslVariable       = "CONSUL_HTTP_SSL"
	tokenVariable     = "CONSUL_HTTP_TOKEN"
	tokenFileVariable = "CONSUL_HTTP_TOKEN_FILE"
	prefixVariable    = "CONSUL_VIP_CONSUL_PREFIX"
)

// consulVariables say how to reach Consul. None has a secret as its value.
var consulVariables = map[string]struct {
	flag string // that overrides it
	file bool
}{
	addressVariable:          {flag: "http-addr"},
	sslVariable:              {},
	"CONSUL_HTTP_SSL_VERIFY": {},
	"CONSUL_TLS_SERVER_NAME": {flag: "tls-server-name"},
	"CONSUL_CACERT":          {flag: "ca-file", file: true},
	"CONSUL_CAPATH":          {flag: "ca-path", file: true},
	"CONSUL_CLIENT_CERT":     {flag: "client-cert", file: true},
	"CONSUL_CLIENT_KEY":      {flag: "client-key", file: true},
	tokenFileVariable:        {flag: "token-file", file: true},
	"CONSUL_NAMESPACE":       {flag: "namespace"},
	"CONSUL_PARTITION":       {flag: "partition"},
	prefixVariable:           {},
}

// Export returns the command that gives a shell the settings with which this host's agent reaches Consul, if those may cure the
// error of a request. Otherwise the command is empty. known is false unless Nomad or systemd runs the agent outside a container,
// and this user may read its settings.
func Export(ctx context.Context, failed error) (command string, known bool) {
	if !consul.IsUnanswered(failed) && !consul.IsTLSFailure(failed) {
		return "", false
	}
	a := findAgent()
	if a == nil || a.container || len(a.env) == 0 || !a.isTask() && !a.isUnit(ctx) {
		return "", false
	}
	cfg, _, err := config.Collect(a.env, a.files...)
	if err != nil {
		return "", false
	}
	return export(a.variables(cfg.Consul), os.Getenv, consul.IsTLSFailure(failed)), true
}

// variables returns the agent's settings for Consul as variables, wherever it has them from.
func (a *runningAgent) variables(c config.Consul) map[string]string {
	configured := map[string]string{addressVariable: c.Address, tokenFileVariable: c.TokenFile}
	if c.Prefix != config.DefaultPrefix {
		configured[prefixVariable] = c.Prefix
	}
	values := map[string]string{}
	for name, v := range consulVariables {
		value := cmp.Or(configured[name], a.env[name])
		if v.flag != "" {
			value = cmp.Or(a.flags[v.flag], value)
		}
		values[name] = setting.Trim(value)
		if v.file {
			values[name] = a.reach(values[name])
		}
	}
	return values
}

// export returns the command that gives a shell the variables of the agent. It is empty if they would change nothing: if the
// agent's address does not answer either, other certificates do not help. A shell that has a token keeps it.
func export(agent map[string]string, own func(string) string, tlsFailed bool) string {
	if !tlsFailed && urlOf(own(addressVariable), own(sslVariable)) == urlOf(agent[addressVariable], agent[sslVariable]) {
		return ""
	}
	hasToken := own(tokenVariable) != "" || own(tokenFileVariable) != ""
	var words []string
	for _, name := range slices.Sorted(maps.Keys(agent)) {
		if agent[name] != own(name) && (name != tokenFileVariable || !hasToken) {
			words = append(words, name+"="+shell(agent[name]))
		}
	}
	if len(words) == 0 {
		return ""
	}
	return "export " + strings.Join(words, " ")
}

// urlOf gives the usual spellings of one address of Consul the same form.
func urlOf(address, ssl string) string {
	address = strings.Replace(cmp.Or(setting.Trim(address), consul.DefaultAddress), "localhost:", "127.0.0.1:", 1)
	switch secure, _ := strconv.ParseBool(setting.Trim(ssl)); {
	case strings.Contains(address, "://"):
		return address
	case secure:
		return "https://" + address
	}
	return "http://" + address
}
