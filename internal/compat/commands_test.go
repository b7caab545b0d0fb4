package compat

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

const (
	consulFlags = "-http-addr=x -token=x -token-file=x -ca-file=x -ca-path=x -client-cert=x -client-key=x " +
		"-tls-server-name=x -datacenter=x -namespace=x -partition=x"
	operatorFlags = consulFlags + " -prefix=x -timeout=1s -json"
	jobFlags      = "-binary=x -config=x -constraint=meta.a=b -cpu=100 -env=A=b -image=x -max-parallel=1 -memory=128 -node-pool=x -nomad-version=1.10 -vip=10.77.0.100"
)

// commands are the released commands with all their flags, each with a value of its type.
var commands = map[string]string{
	"agent": consulFlags + " -config=x",
	"announce": "-arp-reply -arp-request -count=1 -delay=1s -delay=1 -die-if-ip-exists -interface=x -interval=1s -interval=1 " +
		"-ip=x -jitter=1s -jitter=1 -log-json -log-level=info -mac=x -once -remove-pre-existing-ip -target=x -unmanaged-ip " +
		"-wait=1s -wait=1 -watch=no -watch-delay=1s -watch-delay=1 -watch-immediately",
	"deploy":   consulFlags + " " + jobFlags + " -dry-run -force -remove=10.77.0.101",
	"doctor":   consulFlags + " -config=x -json",
	"drain":    operatorFlags + " -node=x -force",
	"history":  operatorFlags + " -follow -node=x -since=1h",
	"import":   "-config-id=x -strict",
	"job":      jobFlags,
	"members":  operatorFlags,
	"move":     operatorFlags + " -to=x -pin -pin=false",
	"policy":   "-config=x -env=A=b -node=x -vip=10.77.0.100",
	"pools":    operatorFlags,
	"probe":    operatorFlags + " -config=x -interface=x -tries=1 -window=1s",
	"release":  operatorFlags + " -hold",
	"status":   operatorFlags + " -local -socket=x -watch",
	"stop":     "-if-shutting-down",
	"undrain":  operatorFlags + " -node=x -force",
	"unpin":    operatorFlags,
	"validate": "-config=x",
	"version":  "",
}

// TestFlags ends each command line with an unknown flag, so that nothing runs. The error names
// the first flag that the command does not accept, which must be that one.
func TestFlags(t *testing.T) {
	const unknown = "no-such-flag"
	for name, flags := range commands {
		for _, flags := range []string{flags, strings.ReplaceAll(" "+flags, " -", " --")} {
			code, out := consulVIP(t, strings.Fields(name+" "+flags+" -"+unknown)...)
			assert.Equal(t, 2, code, "%s: %s", name, out)
			assert.Contains(t, out, unknown, "the command %s, or a flag of it, is gone", name)
		}
		code, out := consulVIP(t, name, "--help")
		assert.Zero(t, code, "%s --help: %s", name, out)
	}
}

// TestExitCodes has the codes that need no cluster. TestReleasedExitCodes in package cli has
// the others.
func TestExitCodes(t *testing.T) {
	good, bad := writeConfig(t, `vip "10.77.0.100" {}`), writeConfig(t, `vip "x" {}`)
	missing := filepath.Join(t.TempDir(), "missing")
	for want, lines := range [][]string{
		0: {"version", "help status", "--version", "-version", "-v", "--help", "-help", "-h", "validate " + good},
		1: {"status -local -socket=" + missing, "status -http-addr=unix://" + missing},
		2: {"", "no-such-command", "agent", "validate", "move"},
		3: {"validate " + bad, "validate " + missing, "agent -config=" + bad},
	} {
		for _, line := range lines {
			code, out := consulVIP(t, strings.Fields(line)...)
			assert.Equal(t, want, code, "consul-vip %s: %s", line, out)
		}
	}
}
