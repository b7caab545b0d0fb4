package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestJob(t *testing.T) {
	t.Setenv("ADDRESS", "of the caller")
	t.Setenv("CONSUL_VIP_LOG_LEVEL", "of the caller")
	const (
		one      = "vip \"10.77.0.1\" {}\n"
		byEnv    = one + `consul { address = env("ADDRESS") }`
		ofClient = `vip "10.77.0.1" { interface = "none7" }
			consul { token_file = "${env("NOMAD_SECRETS_DIR")}/none" }
			http { address = env("ADDRESS", ":9555") }`
	)
	for _, test := range []struct {
		file, args string
		code       int
		says       string
	}{
		{one, "", exitOK, `command = "consul-vip"`},
		{one, "", exitOK, "\n    max_client_disconnect ="},
		{one, "", exitOK, "-nomad-version: Warning"},
		{one, "-nomad-version=1.7.7", exitOK, "\n    max_client_disconnect ="},
		{one, "-nomad-version=v1.10", exitOK, "\n    disconnect {"},
		{one, "-nomad-version=2.0.5+ent", exitOK, "\n    disconnect {"},
		{one, "-image=vip:1", exitOK, `image = "vip:1"`},
		{one, `-binary=/a"b`, exitOK, `command = "/a\"b"`},
		{one, "-memory=64", exitOK, "memory = 64\n"},
		{one, "-max-parallel=3", exitOK, "max_parallel      = 3\n"},
		{one, "-constraint=node.class!=batch", exitOK, "\"${node.class}\"\n    operator  = \"!=\"\n    value     = \"batch\""},
		{byEnv, "-env=Z=1 -env=ADDRESS=h:1 -env=B=", exitOK, "ADDRESS=\"h:1\"\nB=\"\"\nZ=\"1\"\n"},
		{ofClient, "", exitOK, "none7"},
		{one + `node_name = "h1"`, "", exitOK, "only one agent can use h1"},
		{one + `http { address = "10.77.0.11:80" }`, "", exitOK, "only one agent can use 10.77.0.11:80"},
		{"", "-vip=10.77.0.1 -vip=fd77::1/64", exitOK, `CONSUL_VIP_VIPS="10.77.0.1,fd77::1/64"`},

		{one + one, "", exitConfig, "vip.hcl:2:5"},
		{byEnv, "", exitConfig, "-env"},
		{one, "-env=CONSUL_VIP_VIP_ON_OUTAGE=stay", exitConfig, "Invalid on_outage"},
		{one + `http { address = env("NOMAD_ADDR_http") }`, "", exitConfig, "already listens"},
		{"", "-vip=10.77.0.1 -vip=10.77.0.1", exitConfig, "Duplicate address"},

		{"", "", exitUsage, "needs a file"},
		{"", "-vip=10.77.0", exitUsage, "-vip"},
		{one, "-vip=10.77.0.2", exitUsage, "cannot be combined"},
		{one, "-image=a -binary=b", exitUsage, "not both"},
		{one, "-image=", exitUsage, "must not be empty"},
		{one, "-memory=0", exitUsage, "at least 40"},
		{one, "-max-parallel=0", exitUsage, "at least 1"},
		{one, "-nomad-version=latest", exitUsage, "not a version"},
		{one, "-nomad-version=1.4", exitUsage, "1.5 or later"},
		{one, "-constraint=edge=true", exitUsage, "ATTRIBUTE=VALUE"},
		{one, "-constraint=meta.edge==true", exitUsage, "ATTRIBUTE=VALUE"},
		{one, `-constraint=meta.edge="true"`, exitUsage, "without quotes"},
		{one, "-env=ADDRESS", exitUsage, "NAME=VALUE"},
		{one, "-env=CONSUL_VIP_HTTP_ADDRESS=:80", exitUsage, "readiness check"},
		{one, "-env=ASK_NOMAD_KILL_SIGNAL=", exitUsage, "reserved"},
	} {
		dir, args := t.TempDir(), strings.Fields(test.args)
		if test.file != "" {
			require.NoError(t, os.WriteFile(filepath.Join(dir, "vip.hcl"), []byte(test.file), 0o600))
			args = append(args, dir)
		}
		var stdout, stderr strings.Builder
		assert.Equal(t, test.code, (&jobCommand{&stdout, &stderr, dir + "/none"}).Run(args), "%v: %s", test, &stderr)
		assert.Contains(t, stdout.String()+stderr.String(), test.says, test)
		assert.Equal(t, test.code == exitOK, stdout.Len() > 0, "%v: whether a job is printed", test)
	}
}
