package drift

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
)

const checks = `
check "web" { tcp = "127.0.0.1:80" }
check "db" { command = ["psql", "password"] }
check "eth0" { interface = "eth0" }
check "ens3" { interface = "ens3" }
`

func parse(t *testing.T, src string) *config.Config {
	t.Helper()
	cfg, err := config.Texts{"test.hcl": []byte(strings.ReplaceAll(src, "; ", "\n"))}.Load(nil, "test.hcl")
	require.NoError(t, err)
	return cfg
}

// vip returns the block of 10.0.0.n.
func vip(n int, lines string) string { return fmt.Sprintf("vip \"10.0.0.%d\" {\n%s\n}\n", n, lines) }

func pool(name, lines string) string {
	return fmt.Sprintf("pool %q {\naddresses = [\"10.1.0.0/24\"]\n%s\n}\n", name, lines)
}

// Agents of later versions compare their texts with these.
func TestSharedKeepsItsForm(t *testing.T) {
	cfg := parse(t, checks+vip(1, `require = ["web", "db"]; preempt = true`)+vip(2, "host_check { misses = 0 }")+vip(3, ""))
	assert.Equal(t, Settings{
		"session_ttl": "30s", "check_ttl": "5s", "max_arp_rate": "0",
		"require": "[], but [db, web] for 10.0.0.1", "when_none_fit": "keep", "bind": "true",
		"preempt": "false, but true for 10.0.0.1", "preempt_delay": "10s",
		"on_loss": "exit", "on_outage": "release", "on_conflict": "exit", "takeover": "probe", "dead_man": "7s", "reset_connections": "false",
		"host_check.misses": "32, but 0 for 10.0.0.2", "host_check.interval": "25ms",
	}, Shared(cfg))
}

func TestCompare(t *testing.T) {
	const web, noCheck = `require = ["web"]`, "host_check { misses = 0 }"
	for name, test := range map[string]struct{ here, there, want string }{
		"the same":             {vip(1, web), vip(1, web), ""},
		"no require, no check": {vip(1, noCheck), vip(1, web), "host_check.misses require"},
		"meant to differ":      {vip(1, `priority = 5; interface = "eth0"; require = ["eth0"]`), `log_level = "debug"; ` + vip(1, `require = ["ens3"]`), ""},
		"another order":        {vip(1, `require = ["web", "db"]`) + vip(2, ""), vip(2, "") + vip(1, `require = ["db", "web"]`), ""},
		"another address":      {vip(1, web) + vip(2, ""), vip(1, "") + vip(2, web), "require"},
		"another segment":      {vip(1, web), `consul { session_ttl = "1m" }; ` + vip(2, ""), ""},
		"one more address":     {vip(1, web), vip(1, web) + vip(2, "") + vip(3, ""), ""},
		"one more, all alike":  {vip(1, web), vip(1, "") + vip(2, ""), "require"},
		"one cause":            {vip(1, `takeover = "strict"`), vip(1, ""), "takeover"},
		"a pool":               {pool("p", `on_outage = "keep"`), `consul { session_ttl = "1m" }; ` + pool("p", ""), "pool.on_outage session_ttl"},
		"another pool":         {vip(1, "") + pool("p", web), vip(1, "") + pool("q", ""), ""},
	} {
		here, there := HostOf("h1", parse(t, checks+test.here)), HostOf("h2", parse(t, checks+test.there))
		var keys []string
		for _, d := range here.Compare([]Host{here, there, {Node: "older", vips: here.vips}}) {
			keys = append(keys, d.Key)
			assert.Equal(t, map[string][]string{here.Settings[d.Key]: {"h1"}, there.Settings[d.Key]: {"h2"}}, d.Nodes, name)
		}
		assert.Equal(t, test.want, strings.Join(keys, " "), name)
	}
}

// Nothing that is published depends on a command line, a URL or a header, so none can be guessed from it.
func TestSecretsAreOnlyComparedOnTheHost(t *testing.T) {
	const src = `check "c" { command = ["psql", "A"] }; check "h" {; http = "http://u:B@localhost"; header = { k = "C" }; }
hook "x" {; on = ["acquired"]; command = ["curl", "D"]; }
vip "10.0.0.1" { require = ["c", "h"] }`
	before := parse(t, src)
	for secret, key := range map[string]string{"A": `check "c"`, "B": `check "h"`, "C": `check "h"`, "D": `hook "x"`} {
		after := parse(t, strings.Replace(src, secret, "secret", 1))
		assert.Equal(t, Shared(before), Shared(after))
		assert.Equal(t, []string{key}, Private(after).Changed(Private(before)))
		assert.NotContains(t, fmt.Sprint(Private(after)), "secret")
	}
}

func TestChanged(t *testing.T) {
	running := Private(parse(t, vip(1, "")))
	for src, want := range map[string][]string{
		`consul { token_file = "/t" }; socket = ""; ` + vip(1, ""):    nil,
		`log_level = "debug"; ` + vip(1, "priority = 5"):              {"log_level", "priority"},
		`hook "x" {; on = ["fit"]; command = ["a"]; }; ` + vip(1, ""): {"the hooks"},
		vip(1, "") + pool("p", ""):                                    {"the pools"},
	} {
		assert.Equal(t, want, Private(parse(t, src)).Changed(running), src)
	}
}

func TestThousandsOfAddresses(t *testing.T) {
	shared := func(last int) Settings {
		var src strings.Builder
		for i := range 3000 {
			misses := 3 + i%90
			if i == 2999 {
				misses = last
			}
			fmt.Fprintf(&src, "check \"c%d\" { tcp = \"localhost:80\" }\nvip \"fd77::1:%[1]x\" {; require = [\"c%[1]d\"]; host_check { misses = %d }; }\n", i, misses)
		}
		return Shared(parse(t, src.String()))
	}
	a, b := shared(5), shared(6)
	encoded, err := json.Marshal(a)
	require.NoError(t, err)
	assert.Less(t, len(encoded), 700)
	assert.Equal(t, []string{"host_check.misses"}, a.Changed(b), "the last exception counts too")
}
