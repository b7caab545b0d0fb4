package config_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
)

// TestWarnings has one warning each, its position, and some words of its explanation.
func TestWarnings(t *testing.T) {
	const unbound = "With bind = false nothing is bound"
	for _, tt := range []struct{ name, src, at, says string }{
		{"preempt_delay alone", inVIP(`preempt_delay = "20s"`), "2:1", "no effect without preempt = true"},
		{"when_none_fit alone", inVIP(`when_none_fit = "keep"`), "2:1", "no effect without require"},
		{"host_check of a strict vip", inVIP("takeover = \"strict\"\nhost_check {}"), "3:1", `With takeover = "strict" there is no host check`},
		{"host_check of a strict vip, off", inVIP("host_check { misses = 0 }\ntakeover = \"strict\""), "2:1", "Remove the block."},
		{"interface without bind", inVIP("bind = false\ninterface = \"eth0\""), "3:1", unbound},
		{"dead_man without bind", inVIP("bind = false\ndead_man = \"2s\""), "3:1", unbound},
		{"takeover without bind", inVIP("bind = false\ntakeover = \"probe\""), "3:1", unbound},
		{"on_conflict without bind", inVIP("bind = false\non_conflict = \"log\""), "3:1", unbound},
		{"announce without bind", inVIP("bind = false\nannounce {}"), "3:1", unbound},
		{"host_check without bind", inVIP("bind = false\nhost_check {}"), "3:1", unbound},
		{"dead_man below every default check_ttl", inVIP(`dead_man = "4s"`), "2:12", "dead_man is 4s, less than 5s (check_ttl + 2s)"},
		{"dead_man below its check_ttl", "consul {\ncheck_ttl = \"8s\"\n}\n" + inVIP(`dead_man = "9s"`), "5:12", "dead_man is 9s, less than 10s"},
		{"check that nothing requires", inTCP(""), "1:7", `it never runs. Add require = ["a"]`},
		{"variable as the interface", inVIP(`interface = "$IFACE"`), "2:13", `"${env("NAME")}"`},
		{"variable in a path", inConsul(`token_file = "$CREDENTIALS_DIRECTORY/token"`), "2:14", "does not replace"},
		{"variable for a hook", atTop("hook \"a\" {\non = [\"lost\"]\ncommand = [\"logger\", \"$HOME\"]\n}"), "3:11", "element 2 of the list"},
		{"lo", inVIP(`interface = "lo"`), "2:13", "set bind = false and let hooks add it to lo"},
		{"reset of link-local", "vip \"fe80::1\" {\nreset_connections = true\ninterface = \"eth0\"\n}", "2:1", "are not reset"},
		{"check_ttl near session_ttl", inConsul(`check_ttl = "27s"`), "2:13", "Raise session_ttl or lower check_ttl."},
	} {
		t.Run(tt.name, func(t *testing.T) {
			cfg, err := config.LoadText("test.hcl", []byte(tt.src))
			require.NoError(t, err)
			require.Len(t, cfg.Warnings, 1)
			require.Equal(t, "test.hcl:"+tt.at, cfg.Warnings[0].Position)
			require.Contains(t, cfg.Warnings[0].Detail, tt.says)
			requireSound(t, cfg)
		})
	}
}

// A variable may make a key of a file needless, or be unwise itself for all addresses.
func TestWarningsOfVariables(t *testing.T) {
	for _, tt := range []struct{ src, variable, says string }{
		{inVIP("host_check {}"), "CONSUL_VIP_VIP_TAKEOVER=strict", `:2:1: Warning: Needless host_check block. With takeover = "strict" (set by CONSUL_VIP_VIP_TAKEOVER)`},
		{inVIP(`interface = "eth0"`), "CONSUL_VIP_VIP_BIND=false", ":2:1: Warning: Needless interface. With bind = false (set by CONSUL_VIP_VIP_BIND)"},
		{atTop(vipBlock("10.77.0.101")), "CONSUL_VIP_VIP_DEAD_MAN=3s", "CONSUL_VIP_VIP_DEAD_MAN: Warning: Short dead_man. "},
	} {
		cfg, err := loadSource(t, tt.src, tt.variable)
		require.NoError(t, err)
		require.Len(t, cfg.Warnings, 1)
		require.Contains(t, cfg.Warnings[0].String(), tt.says)
	}
}

func TestErrorHasNoWarnings(t *testing.T) {
	_, err := config.LoadText("test.hcl", []byte(inVIP("preempt_delay = \"20s\"\npriority = -1")))
	require.ErrorContains(t, err, "the configuration has 1 problem\n\ntest.hcl:3:12: Error: Invalid priority")
}

// An address that is not bound has no lifetime for check_ttl to follow.
func TestCheckTTLIgnoresUnboundAddresses(t *testing.T) {
	cfg, err := config.LoadText("test.hcl", []byte(inVIP("bind = false\ndead_man = \"2s\"")))
	require.NoError(t, err)
	require.Equal(t, config.DefaultCheckTTL, cfg.Consul.CheckTTL)
}

func TestNomadMayChooseAFloatingAddress(t *testing.T) {
	t.Setenv("NOMAD_ADDR_http", "10.77.0.100:20000")
	cfg, err := config.LoadText("job.hcl", []byte(atTop(`http { address = env("NOMAD_ADDR_http") }`)))
	require.NoError(t, err)
	require.Len(t, cfg.Warnings, 1)
	require.Contains(t, cfg.Warnings[0].Detail, "10.77.0.100 is a floating address")
}

func TestValuesThatAreTakenLiterally(t *testing.T) {
	const http = "http = \"http://127.0.0.1/\"\n"
	for want, checks := range map[string][]string{
		"Not a status": {
			http + `expect = "2xx"`, http + `expect = "20X"`, http + `expect = "200-399"`, http + `expect = "200, 301"`,
			http + `expect = "200 OK"`, http + `expect = "status 200"`, http + `expect = "^2..$"`, http + `expect = "200 "`,
		},
		"Shell syntax in command": {
			`command = ["ps", "|", "grep", "a", "||", "false"]`, `command = ["a", ">/dev/null"]`, `command = ["a", "2>&1"]`,
			`command = ["a", "$PORT"]`, `command = ["a", "$${PORT}"]`, `command = ["a", "$(hostname)"]`, `command = ["a", "|", "sh"]`,
			`command = ["sh", "-c", "ss", "-ltn", "|", "grep", ":8080"]`, `command = ["bash", "/check.sh", ">/dev/null"]`,
		},
		"Variable in interface": {`interface = "$iface"`, `interface = "$${meta.iface}"`},
		"Variable in process":   {`process = "$NAME"`},
		"Variable in tcp":       {`tcp = "$HOST:80"`},
		"Variable in header":    {http + `header = { A = "Bearer $TOKEN", B = "$B" }`},
		"": {
			http + `expect = 204`, http + `expect = "OK"`, http + `expect = "1.2"`, http + `expect = "200 workers"`,
			`http = "http://a:pa$SWORD@127.0.0.1/?$top=1"`, `command = ["grep", "-E", "<html>|up$", "/a"]`,
			`command = ["timeout", "1", "/bin/bash", "-c", "$CHECK"]`, `command = ["ssh", "db", "ps", "|", "grep", "a"]`,
			`command = ["find", "/a", "-exec", "b", ";"]`, `command = ["bash", "-Eeuc", "$CHECK"]`,
		},
	} {
		for _, keys := range checks {
			cfg, err := config.LoadText("test.hcl", []byte("check \"a\" {\n"+keys+"\n}\n"+inVIP(`require = ["a"]`)))
			require.NoError(t, err, keys)
			got := ""
			for _, w := range cfg.Warnings {
				got += w.Summary
			}
			require.Equal(t, want, got, keys)
		}
	}
}

func TestHookVariableInAnArgument(t *testing.T) {
	for command, element := range map[string]string{
		`"logger", "acquired $VAR"`:                        "element 2 ",
		`"curl", "-d", "ip=$${VAR}", "http://a/"`:          "element 3 ",
		`"psql", "-c", "select '$VAR'"`:                    "element 3 ",
		`"sh", "/notify.sh", "got $VAR"`:                   "element 3 ",
		`"sh", "-c", "logger \"$1\"", "sh", "$VAR"`:        "element 5 ",
		`"find", "/run/a", "-name", "$VAR.pid", "-delete"`: "element 4 ",

		`"sh", "-c", "logger acquired $VAR"`:                           "",
		`"timeout", "1", "/bin/bash", "-o", "pipefail", "-ec", "$VAR"`: "",
		`"bash", "-Eeuc", "logger $VAR"`:                               "",
		`"bash", "-c", "--", "logger $VAR"`:                            "",
		`"su", "db", "--command=promote $VAR"`:                         "",
		`"flock", "/run/a", "-c", "logger $VAR"`:                       "",
		`"ssh", "router", "route", "add $VAR"`:                         "",
		`"logger", "it costs $5 at $SHOP"`:                             "",
	} {
		command = strings.ReplaceAll(command, "VAR", "CONSUL_VIP_HOOK_ADDRESS")
		cfg, err := config.LoadText("test.hcl", []byte(atTop("hook \"a\" {\non = [\"acquired\"]\ncommand = ["+command+"]\n}")))
		require.NoError(t, err)
		if element == "" {
			require.Empty(t, cfg.Warnings, command)
			continue
		}
		require.Len(t, cfg.Warnings, 1, command)
		require.Equal(t, "Shell syntax in command", cfg.Warnings[0].Summary)
		require.Contains(t, cfg.Warnings[0].Detail, element, command)
	}
}

func TestHookThatNeverGetsStandby(t *testing.T) {
	const (
		bound   = "vip \"10.77.0.100\" {}\n"
		unbound = "vip \"10.77.0.101\" { bind = false }\n"
		pool    = "pool \"p\" {\naddresses = [\"10.77.0.200-10.77.0.209\"]\nservices = [\"web\"]\n}\n"
	)
	group := func(vips string) string { return "group \"g\" {\n" + vips + "}\n" }
	for name, test := range map[string]struct {
		blocks, key string
		warns       bool
	}{
		"a bound address":           {bound, "", false},
		"a bound one among others":  {bound + unbound + pool, "", false},
		"a group":                   {group(bound), `groups = ["g"]`, false},
		"only bind = false":         {unbound, "", true},
		"only a pool":               {pool, "", true},
		"it names an unbound one":   {bound + unbound, `vips = ["10.77.0.101"]`, true},
		"it names one of a pool":    {bound + pool, `vips = ["10.77.0.200"]`, true},
		"it names an unbound group": {bound + group(unbound), `groups = ["g"]`, true},
	} {
		t.Run(name, func(t *testing.T) {
			hook := "hook \"a\" {\non = [\"standby\", \"released\"]\ncommand = [\"a\"]\n" + test.key + "\n}\n"
			cfg, err := config.LoadText("test.hcl", []byte(hook+test.blocks))
			require.NoError(t, err)
			if !test.warns {
				require.Empty(t, cfg.Warnings)
				return
			}
			require.Len(t, cfg.Warnings, 1)
			require.Contains(t, cfg.Warnings[0].String(), `test.hcl:2:6: Warning: Needless event. The hook never runs on "standby"`)
		})
	}
}
