package doctor

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
)

// The tests in integration/platform paste the command beside agents under Nomad and systemd.

func TestExport(t *testing.T) {
	type variables = map[string]string
	const (
		https = "https://127.0.0.1:8501"
		ca    = "CONSUL_CACERT"
	)
	secure := runningAgent{env: variables{addressVariable: https, ca: "/ca.pem", tokenFileVariable: "/token"}}
	for name, tt := range map[string]struct {
		agent     runningAgent
		consul    config.Consul
		shell     variables
		tlsFailed bool
		want      string
	}{
		"an empty shell":      {agent: secure, want: "export CONSUL_CACERT=/ca.pem CONSUL_HTTP_ADDR=" + https + " CONSUL_HTTP_TOKEN_FILE=/token"},
		"an operator's token": {agent: secure, shell: variables{tokenVariable: "own"}, want: "export CONSUL_CACERT=/ca.pem CONSUL_HTTP_ADDR=" + https},
		"another CA": {
			agent: secure, shell: variables{addressVariable: https, ca: "/old.pem", tokenFileVariable: "/own"}, tlsFailed: true,
			want: "export CONSUL_CACERT=/ca.pem",
		},
		"the same files are refused":  {agent: secure, shell: secure.env, tlsFailed: true},
		"Consul is down":              {agent: secure, shell: variables{addressVariable: "localhost:8501", sslVariable: "true", ca: "/copy.pem"}},
		"Consul is down, without TLS": {agent: runningAgent{env: variables{addressVariable: "http://localhost:8500", tokenFileVariable: "/token"}}},
		"never a token": {
			agent: runningAgent{env: variables{addressVariable: https, tokenVariable: "secret", "CONSUL_HTTP_AUTH": "a:b"}, flags: variables{"token": "secret", "": "x"}},
			want:  "export CONSUL_HTTP_ADDR=" + https,
		},
		"flags and keys": {
			agent:  runningAgent{process: "/proc/7", env: variables{addressVariable: "h1:1", ca: "/ca.pem"}, flags: variables{"ca-file": "it's.pem"}},
			consul: config.Consul{Address: https, Prefix: "web"},
			want:   `export CONSUL_CACERT='/proc/7/cwd/it'\''s.pem' CONSUL_HTTP_ADDR=` + https + " CONSUL_VIP_CONSUL_PREFIX=web",
		},
	} {
		own := func(name string) string { return tt.shell[name] }
		assert.Equal(t, tt.want, export(tt.agent.variables(tt.consul), own, tt.tlsFailed), name)
	}
}
