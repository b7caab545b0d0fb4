package cli

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// ownConsul names the Consul agent at each client's own address.
const ownConsul = `consul { address = "${env("NOMAD_IP_http", "127.0.0.1")}:8500" }`

const commandCheck = `check "web" { command = ["true"] }
vip "10.77.0.2" { require = ["web"] }`

// withNomad leaves on PATH only a nomad that is this script, or none if the script is empty.
func withNomad(t *testing.T, script string) {
	t.Helper()
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	if script != "" {
		require.NoError(t, os.WriteFile(filepath.Join(dir, "nomad"), []byte("#!/bin/sh\n"+script), 0o700))
	}
}

func TestJobAsksNomadForItsVersion(t *testing.T) {
	const older, current = "\n    max_client_disconnect =", "\n    disconnect {"
	for _, test := range []struct {
		script, args string
		code         int
		says         string
	}{
		{"", "", exitOK, current},
		{`[ "$*" = version ] && printf 'Nomad v1.7.7\nBuildDate 2024-04-16\n'`, "", exitOK, older},
		{"echo Nomad v1.10.0+ent", "", exitOK, current},
		{"echo Nomad v1.7.7", "-nomad-version=1.10", exitOK, current},
		{"exit 1", "-nomad-version=1.7", exitOK, older},
		{"exit 1", "", exitFailure, "nomad for its version, because -nomad-version is not set: exit status 1"},
		{"echo hello", "", exitFailure, "not a version"},
		{"echo Nomad v1.4.0", "", exitFailure, "1.5 or later"},
		{"echo Nomad v1.5.0", "-node-pool=edge", exitUsage, "1.6 or later"},
	} {
		withNomad(t, test.script)
		var stdout, stderr strings.Builder
		assert.Equal(t, test.code, run(strings.Fields("job -vip=10.77.0.1 "+test.args), &stdout, &stderr), test)
		assert.Contains(t, stdout.String()+stderr.String(), test.says, test)
		assert.NotEqual(t, stdout.Len() > 0, stderr.Len() > 0, "%v: either a job or a complaint", test)
	}
}

// The packages contain no guide.
func TestJobHelpNamesNoGuide(t *testing.T) {
	assert.NotContains(t, jobHelp(), "docs/")
}

func TestJob(t *testing.T) {
	withNomad(t, "")
	t.Setenv("ADDRESS", "of the caller")
	t.Setenv("CONSUL_VIP_LOG_LEVEL", "of the caller")
	const (
		one      = "vip \"10.77.0.1\" {}\n"
		token    = one + `consul { token_file = "vip.token" }`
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
		{one, "", exitOK, "\n    disconnect {"},
		{one, "-nomad-version=1.7.7", exitOK, "\n    max_client_disconnect ="},
		{one, "-nomad-version=v1.10", exitOK, "\n    disconnect {"},
		{one, "-nomad-version=2.0.5+ent", exitOK, "\n    disconnect {"},
		{one, "-image=vip:1", exitOK, `image = "vip:1"`},
		{one, `-binary=/a"b`, exitOK, `command = "/a\"b"`},
		{one, "-cpu=2000", exitOK, "cpu    = 2000\n"},
		{one, "", exitOK, "cpu    = 100\n"},
		{commandCheck, "", exitOK, "cpu    = 500\n"},
		{commandCheck, "-cpu=100", exitOK, "cpu    = 100\n"},
		{one + `check "web" { tcp = "127.0.0.1:80" }`, "", exitOK, "vip.hcl:2:7: Warning: Unused check"},
		{one, "-memory=64", exitOK, "memory = 64\n"},
		{one, "-max-parallel=3", exitOK, "max_parallel      = 3\n"},
		{one, "-constraint=node.class!=batch", exitOK, "\"${node.class}\"\n    operator  = \"!=\"\n    value     = \"batch\""},
		{byEnv, "-env=Z=1 -env=ADDRESS=h:1 -env=B=", exitOK, "ADDRESS=\"h:1\"\nB=\"\"\nZ=\"1\"\n"},
		{ofClient, "", exitOK, "none7"},
		{one + `node_name = "h1"`, "", exitOK, "only one agent can use h1"},
		{one + `http { address = "10.77.0.11:80" }`, "", exitOK, "only one agent can use 10.77.0.11:80"},
		{"", "-vip=10.77.0.1 -vip=fd77::1/64", exitOK, `CONSUL_VIP_VIPS="10.77.0.1,fd77::1/64"`},
		{one, "-node-pool=edge", exitOK, `node_pool = "edge"`},
		{one, "-constraint=node.pool=edge", exitOK, `node_pool = "edge"`},
		{one, "-constraint=node.pool=edge -constraint=node.pool=default", exitOK, `node_pool = "all"`},
		{one, "-node-pool=all -constraint=node.pool!=default", exitOK, `node_pool = "all"`},
		{one, "-constraint=meta.a=h.2 -constraint=meta.a=h1", exitOK, `value     = "^(h\\.2|h1)$"`},
		{one, "-constraint=meta.a=h1 -constraint=meta.a=h1 -constraint=meta.b=h2", exitOK, `value     = "h1"`},
		{token, "-image=vip:1", exitOK, "consul.token_file: Warning: Relative path"},
		{one, "-env=NOMAD_CACERT=ca.pem", exitOK, "NOMAD_CACERT: Warning: Relative path"},
		{one + "hook \"tell\" {\non = [\"acquired\"]\ncommand = [\"./tell.sh\"]\n}", "", exitOK, `hook "tell": Warning: Relative path`},
		{one + `check "web" { command = ["sh", "./up.sh"] }`, "", exitOK, `check "web": Warning: Relative path`},
		{`vip "10.77.0.1" { interface = "eno1" }`, "", exitOK, "a client without eno1 cannot take over"},
		{"pool \"p\" {\naddresses = [\"10.77.0.0/28\"]\ninterface = \"eno1\"\n}", "", exitOK, "a client without eno1"},
		{one, "-constraint=node.unique.name=h1", exitOK, `attribute = "${node.unique.name}"`},
		{`vip "10.77.0.1" { priority = 100 }`, "", exitOK, "nomad node meta apply"},
		{"pool \"p\" {\naddresses = [\"10.77.0.0/28\"]\npriority = 5\n}", "", exitOK, "nomad node meta apply"},

		{token, "", exitConfig, "does not carry vip.token"},
		{one, "-env=CONSUL_HTTP_TOKEN_FILE=~/token", exitConfig, "Relative path in CONSUL_HTTP_TOKEN_FILE"},
		{one, `-env=CONSUL_CACERT=C:\ca.pem`, exitConfig, "Relative path in CONSUL_CACERT"},
		{one, "-env=CONSUL_CLIENT_KEY=local/../key.pem", exitConfig, "Relative path in CONSUL_CLIENT_KEY"},
		{one, "-env=CONSUL_HTTP_ADDR=unix://consul.sock", exitConfig, "Relative path in CONSUL_HTTP_ADDR"},
		{one, "-binary=bin/consul-vip", exitConfig, "Relative path in -binary"},
		{one, "-env=CONSUL_HTTP_ADDR=${attr.unique.network.ip-address}:8500", exitConfig, ownConsul},
		{one, "-env=CONSUL_VIP_CONSUL_ADDRESS=$IP:8500", exitConfig, ownConsul},
		{one, "-env=CONSUL_HTTP_ADDR=h:85000", exitConfig, "Impossible address"},
		{one, "-env=NOMAD_ADDR=http://${NOMAD_IP_http}:4646", exitConfig, "Impossible address in NOMAD_ADDR"},
		{one, "-env=CONSUL_HTTP_SSL=yes", exitConfig, "Invalid value in CONSUL_HTTP_SSL"},
		{one, "-env=CONSUL_HTTP_SSL_VERIFY=on", exitConfig, "Invalid value in CONSUL_HTTP_SSL_VERIFY"},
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
		{one, "-cpu=0", exitUsage, "at least 20"},
		{one, "-cpu=2", exitUsage, "MHz, not cores"},
		{one, "-memory=0", exitUsage, "at least 40"},
		{one, "-max-parallel=0", exitUsage, "at least 1"},
		{one, "-nomad-version=latest", exitUsage, "not a version"},
		{one, "-nomad-version=1.4", exitUsage, "1.5 or later"},
		{one, "-constraint=node.name=h1", exitUsage, "use one of node.unique.name, "},
		{one, "-constraint=node.region!=eu", exitUsage, "node.region is unknown"},
		{one, "-constraint=edge=true", exitUsage, "ATTRIBUTE=VALUE"},
		{one, "-constraint=meta.edge==true", exitUsage, "ATTRIBUTE=VALUE"},
		{one, `-constraint=meta.edge="true"`, exitUsage, "without quotes"},
		{one, "-constraint=meta.a=1 -constraint=meta.a!=1", exitUsage, "both require and exclude"},
		{one, "-constraint=node.pool!=default", exitUsage, "use -node-pool=all"},
		{one, "-constraint=node.pool=all", exitUsage, "use -node-pool=all"},
		{one, "-node-pool=a -constraint=node.pool=b", exitUsage, "use -node-pool=all"},
		{one, "-node-pool=a,b", exitUsage, "one node pool"},
		{one, "-node-pool=a -node-pool=b", exitUsage, "one node pool"},
		{one, "-node-pool=a -nomad-version=1.5", exitUsage, "1.6 or later"},
		{"", "- -", exitUsage, "only once"},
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
		assert.Equal(t, test.code, (&console{stdout: &stdout, stderr: &stderr, packaged: dir + "/none"}).runJob(args), "%v: %s", test, &stderr)
		assert.Contains(t, stdout.String()+stderr.String(), test.says, test)
		assert.Equal(t, test.code == exitOK, stdout.Len() > 0, "%v: whether a job is printed", test)
	}
}

func TestJobAcceptsWhatWorksWithoutAWarning(t *testing.T) {
	for _, test := range []struct{ block, args string }{
		{commandCheck, ""},
		{"check \"web\" { tcp = \"127.0.0.1:80\" }\nvip \"10.77.0.2\" { require = [\"web\"] }", ""},
		{ownConsul, "-env=OTHER=${attr.cpu.arch} -env=CONSUL_VIP_VIP_PRIORITY=7"},
		{`vip "fe80::1" { interface = "eth1" }`, "-env=CONSUL_VIP_VIP_INTERFACE=eth0"},
		{`consul { token_file = "secrets/token" }`, "-env=CONSUL_HTTP_TOKEN_FILE=unused"},
		{`pool "p" { addresses = ["10.77.1.0/28"] }`, "-env=CONSUL_CAPATH=./local -env=CONSUL_CLIENT_KEY=../alloc/key -env=CONSUL_CACERT='/ca'"},
		{"group \"g\" {\nvip \"10.77.0.2\" {}\nvip \"10.77.0.3\" {}\n}", "-env=CONSUL_HTTP_ADDR=https://[::1]:8501/ -binary=${meta.dir}/consul-vip"},
		{"hook \"tell\" {\non = [\"acquired\"]\ncommand = [\"curl\", \"example.com/a\"]\n}", "-env=CONSUL_HTTP_ADDR=unix:///run/consul.sock"},
	} {
		var stdout, stderr strings.Builder
		c := &console{stdin: strings.NewReader("vip \"10.77.0.1\" {}\n" + test.block), stdout: &stdout, stderr: &stderr}
		assert.Equal(t, exitOK, c.runJob(strings.Fields("- -nomad-version=1.10 "+test.args)), test)
		assert.Empty(t, stderr.String(), test)
		assert.Contains(t, stdout.String(), "\nvip \"10.77.0.1\" {}\n")
	}
}

func TestThePlainJobIsWhatJobPrints(t *testing.T) {
	withNomad(t, "")
	shipped, err := os.ReadFile("../../nomad/agent.nomad.hcl")
	require.NoError(t, err)
	var stdout, stderr strings.Builder
	require.Equal(t, exitOK, run([]string{"job", "../../examples/minimal.hcl"}, &stdout, &stderr))
	assert.Equal(t, strings.Replace(string(shipped), `"VERSION"`, strconv.Quote(buildVersion()), 1), stdout.String())
}

// Nomad replaces the tasks only if the job differs. With Docker, the image's name sees to that.
func TestJobCarriesTheVersionWithoutAnImage(t *testing.T) {
	withNomad(t, "")
	for flag, carries := range map[string]bool{"-binary=consul-vip": true, "-image=vip:1": false} {
		var stdout, stderr strings.Builder
		require.Equal(t, exitOK, run([]string{"job", "-vip=10.77.0.1", flag}, &stdout, &stderr))
		_, task, _ := strings.Cut(stdout.String(), `task "consul-vip"`)
		assert.Equal(t, carries, strings.Contains(task, "meta { consul_vip_version = "+strconv.Quote(buildVersion())+" }"), flag)
	}
}
