package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// printPolicy runs the command with a text as its standard input.
func printPolicy(t *testing.T, stdin string, args ...string) (code int, stdout, stderr string) {
	var out, errs strings.Builder
	code = (&console{stdin: strings.NewReader(stdin), stdout: &out, stderr: &errs, packaged: t.TempDir() + "/none"}).runPolicy(args)
	return code, out.String(), errs.String()
}

func TestPolicyFollowsTheConfiguration(t *testing.T) {
	code, stdout, stderr := printPolicy(t, `
		node_name = "other"
		consul {
			prefix     = "edge/vips"
			service    = env("SERVICE")
			token_file = "${env("NOMAD_SECRETS_DIR")}/token"
		}
		check "proxy" { service = "traefik" }
		check "unused" { service = "vault" }
		vip "10.77.0.1" { require = ["proxy"] }
		pool "teams" {
			addresses = ["10.77.1.0/28"]
			services  = ["web-*", "traefik"]
		}`, "-node=h1", "-env=SERVICE=edge", "-")
	require.Equal(t, exitOK, code, stderr)
	assert.Equal(t, `key_prefix "edge/vips/" { policy = "write" }
session_prefix "" { policy = "read" }
session "h1" { policy = "write" }
agent "h1" { policy = "read" }
service "edge" { policy = "write" }
key_prefix "edge/vips.history/" { policy = "write" }
service "traefik" { policy = "read" }
service_prefix "web-" { policy = "read" }
node "h1" { policy = "read" }
`, stdout)
}

func TestPolicy(t *testing.T) {
	t.Setenv("CONSUL_VIP_CONSUL_PREFIX", "of-the-caller")
	const vip = "-vip=10.77.0.1"
	for _, test := range []struct {
		args []string
		code int
		says string
	}{
		{[]string{"-node=h1", vip}, exitOK, `key_prefix "consul-vip/" {`},
		{[]string{"-node=h1", "-env=CONSUL_VIP_POOL=10.77.1.0/28"}, exitOK, `service_prefix "" { policy = "read" }`},
		{[]string{"-node=a\"b\\\n${c}", vip}, exitOK, `session "a\"b\\\n\u0024{c}" {`},
		{[]string{"-node=h*", vip}, exitOK, `session "h*" {`},
		{[]string{vip}, exitUsage, "policy needs -node"},
		{[]string{"-node=h1"}, exitUsage, "needs a file"},
		{[]string{"-node=h1", "-"}, exitConfig, "standard input:1:"},
	} {
		code, stdout, stderr := printPolicy(t, "vip {", test.args...)
		assert.Equal(t, test.code, code, "%q: %s", test.args, stderr)
		assert.Contains(t, stdout+stderr, test.says, test.args)
		assert.Equal(t, code == exitOK, stdout != "", "%q: whether a policy is printed", test.args)
	}
}
