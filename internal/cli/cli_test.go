package cli

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRun(t *testing.T) {
	dir := t.TempDir()
	good := filepath.Join(dir, "good.hcl")
	require.NoError(t, os.WriteFile(good, []byte(`vip "10.77.0.100" {}`), 0o600))
	bad := filepath.Join(dir, "bad.hcl")
	require.NoError(t, os.WriteFile(bad, []byte("vip \"10.77.0.100\" {\n  interfase = \"eth0\"\n}\n"), 0o600))

	tests := map[string]struct {
		args           []string
		code           int
		stdout, stderr string
	}{
		"no command":             {nil, exitUsage, "", "Usage: consul-vip"},
		"unknown command":        {[]string{"agnet"}, exitUsage, "", `no command "agnet"`},
		"--version":              {[]string{"--version"}, exitOK, "consul-vip ", ""},
		"help":                   {[]string{"--help"}, exitOK, "Usage: consul-vip", ""},
		"version":                {[]string{"version"}, exitOK, "consul-vip ", ""},
		"agent help":             {[]string{"agent", "-h"}, exitOK, "-config", ""},
		"agent without config":   {[]string{"agent"}, exitUsage, "", "-config=FILE|DIR, or addresses in CONSUL_VIP_VIPS"},
		"agent, stray argument":  {[]string{"agent", "-config=" + good, "stray"}, exitUsage, "", `"stray"`},
		"agent, unknown flag":    {[]string{"agent", "-confg=x"}, exitUsage, "", "-confg"},
		"agent, bad config":      {[]string{"agent", "--config", bad}, exitConfig, "", "bad.hcl:2:3"},
		"agent, no such config":  {[]string{"agent", "-config=" + dir + "/none.hcl"}, exitConfig, "", "none.hcl"},
		"validate":               {[]string{"validate", good}, exitOK, "1 VIP", ""},
		"validate bad":           {[]string{"validate", bad}, exitConfig, "", `Did you mean "interface"?`},
		"status, unknown flag":   {[]string{"status", "-jsn"}, exitUsage, "", "-jsn"},
		"status, no Consul":      {[]string{"status", "-http-addr=127.0.0.1:1"}, exitFailure, "", "refused"},
		"status, stray":          {[]string{"status", "10.0.0.1", "10.0.0.2"}, exitUsage, "", `"10.0.0.1 10.0.0.2"`},
		"status -local, stray":   {[]string{"status", "-local", "10.0.0.1"}, exitUsage, "", `"10.0.0.1"`},
		"history, bad time":      {[]string{"history", "-since=yesterday"}, exitUsage, "", "such as 12h"},
		"members, stray":         {[]string{"members", "h1"}, exitUsage, "", "takes no arguments"},
		"move, node without -to": {[]string{"move", "10.0.0.1", "h3"}, exitUsage, "", "write -to=h3"},
		"drain without -node":    {[]string{"drain", "h3"}, exitUsage, "", "write -node=h3"},
		"undrain without -node":  {[]string{"undrain", "h3"}, exitUsage, "", "write -node=h3"},
		"move nothing":           {[]string{"move"}, exitUsage, "", "needs one address"},
		"move, no address":       {[]string{"move", "10.0.0"}, exitUsage, "", `"10.0.0" is not an IP address`},
		"move, leading zero":     {[]string{"move", "10.0.0.01"}, exitUsage, "", `did you mean "10.0.0.1"?`},
		"move two":               {[]string{"move", "10.0.0.1", "10.0.0.2"}, exitUsage, "", "needs one address"},
		"move, unknown flag":     {[]string{"move", "10.0.0.1", "-too=h1"}, exitUsage, "", "-too"},
		"move, flag behind":      {[]string{"move", "10.0.0.1", "--to", "h2", "-http-addr=127.0.0.1:1"}, exitFailure, "", "refused"},
		"move, flag before":      {[]string{"move", "-to=h2", "-http-addr=127.0.0.1:1", "10.0.0.1"}, exitFailure, "", "refused"},
		"move help":              {[]string{"move", "-h"}, exitOK, "/pin h2", ""},
		"unpin nothing":          {[]string{"unpin"}, exitUsage, "", "needs one address"},
		"release nothing":        {[]string{"release", "-hold"}, exitUsage, "", "needs one address"},
		"drain an address":       {[]string{"drain", "10.0.0.1"}, exitUsage, "", "takes no arguments"},
		"drain, no Consul":       {[]string{"drain", "-http-addr=127.0.0.1:1"}, exitFailure, "", "-node"},
		"drain a folder":         {[]string{"drain", "-node=h1/"}, exitUsage, "", `"h1/" is not a node name`},
		"drain two nodes":        {[]string{"drain", "-node=h1", "-node=h2", "-http-addr=127.0.0.1:1"}, exitUsage, "", "takes one node"},
		"undrain two nodes":      {[]string{"undrain", "-node=h1", "-node=h2", "-http-addr=127.0.0.1:1"}, exitUsage, "", "takes one node"},
		"undrain an address":     {[]string{"undrain", "10.0.0.1"}, exitUsage, "", "takes no arguments"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			var stdout, stderr bytes.Buffer
			assert.Equal(t, test.code, run(test.args, &stdout, &stderr))
			assert.Contains(t, stdout.String(), test.stdout)
			assert.Contains(t, stderr.String(), test.stderr)
			if test.stdout == "" {
				assert.Empty(t, stdout.String())
			}
			if test.stderr == "" {
				assert.Empty(t, stderr.String())
			}
		})
	}
}

// TestCommandLine is the table of what the program does before a command runs.
func TestCommandLine(t *testing.T) {
	program, move, version := overview()+"\n", commands["move"].help()+"\n", versionLine()+"\n"
	unknown := func(name string) string {
		return `consul-vip: there is no command "` + name + `"; see consul-vip --help` + "\n"
	}
	type result struct {
		code           int
		stdout, stderr string
	}
	for want, lines := range map[result][]string{
		{exitOK, program, ""}:    {"-h", "-help", "--help", "-x -h", "-h -- move", "help", "help -h", "help help"},
		{exitUsage, "", program}: {"", "-x", "-", "--h", "--", "-- move", "-- -h"},
		{exitOK, version, ""}:    {"-v", "-version", "--version", "version", "-h -v", "-x -v", "-v move", "-v move -h", "-v help"},
		{exitOK, move, ""}:       {"move -h", "-help move", "move 10.0.0.1 --help", "move -too -h", "move -to -h", "-x move -h", "help move"},

		{exitFailure, "", misplacedFlags + "\n\n" + move}:                                            {"-to=h2 move 10.0.0.1", "- move"},
		{exitUsage, "", unknown("mvoe")}:                                                             {"help mvoe"},
		{exitUsage, "", unknown("h2")}:                                                               {"-to h2 move"},
		{exitUsage, "", "consul-vip: \"-h\" is not an IP address\n"}:                                 {"move -- -h"},
		{exitUsage, "", "flag provided but not defined: -v\nFor usage see consul-vip move --help\n"}: {"move -v"},
	} {
		for _, line := range lines {
			var stdout, stderr bytes.Buffer
			code := run(strings.Fields(line), &stdout, &stderr)
			assert.Equal(t, want, result{code, stdout.String(), stderr.String()}, "consul-vip %s", line)
		}
	}
}

func TestRunByEnvironment(t *testing.T) {
	const vips, two = "CONSUL_VIP_VIPS", "10.77.0.100, fd77::100"
	bad := filepath.Join(t.TempDir(), "bad.hcl")
	require.NoError(t, os.WriteFile(bad, []byte("log_level = 1"), 0o600))
	tests := map[string]struct {
		args      []string
		variables map[string]string
		code      int
		text      string
	}{
		"validate":               {[]string{"validate"}, map[string]string{vips: two}, exitOK, "2 VIPs"},
		"validate, bad value":    {[]string{"validate"}, map[string]string{vips: two, "CONSUL_VIP_LOG_LEVEL": "x"}, exitConfig, "CONSUL_VIP_LOG_LEVEL: Error: "},
		"validate, bad file too": {[]string{"validate", bad}, map[string]string{vips: "x"}, exitConfig, "2 problems"},
		"agent, misspelt":        {[]string{"agent"}, map[string]string{vips: two, "CONSUL_VIP_LOG_LEVL": "info"}, exitConfig, "Did you mean CONSUL_VIP_LOG_LEVEL?"},
		"agent, cannot serve":    {[]string{"agent"}, map[string]string{vips: two, "CONSUL_VIP_VIP_INTERFACE": "no-such-link"}, exitFailure, ""},
		"probe, misspelt":        {[]string{"probe"}, map[string]string{vips: two, "CONSUL_VIP_X": "x"}, exitConfig, "CONSUL_VIP_X"},
		"status, others' names":  {[]string{"status", "-http-addr=127.0.0.1:1"}, map[string]string{"CONSUL_VIP_X": "x"}, exitFailure, "refused"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			for name, value := range test.variables {
				t.Setenv(name, value)
			}
			var out bytes.Buffer
			assert.Equal(t, test.code, run(test.args, &out, &out), &out)
			assert.Contains(t, out.String(), test.text)
		})
	}
}

// Without the capabilities the error is about them, with them about the missing
// interface.
func TestRunCannotServe(t *testing.T) {
	file := filepath.Join(t.TempDir(), "vip.hcl")
	name := fmt.Sprint("test-", os.Getpid()) // an agent of the same name on this machine would be the error
	text := fmt.Sprintf("consul {\nprefix = %q\nservice = %q\n}\n", name, name) + `vip "10.77.0.100" { interface = "no-such-link" }`
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	var stdout, stderr bytes.Buffer
	assert.Equal(t, exitFailure, run([]string{"agent", "-config=" + file}, &stdout, &stderr))
	assert.Regexp(t, "no-such-link|CAP_NET_ADMIN", stderr.String())
	assert.Empty(t, stdout.String())
}
