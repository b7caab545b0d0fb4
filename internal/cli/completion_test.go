package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/needs"
)

const prompt = "ready> "

// shells are the shells that consul-vip has completion for: how each is started without the
// files of its user, and a file with which it begins. SCRIPTS is the directory of the scripts.
var shells = map[string]struct {
	args        []string
	file, begin string
}{
	"bash": {[]string{"--noprofile", "--rcfile", "begin", "-i"}, "begin", "source SCRIPTS/consul-vip.bash; PS1='" + prompt + "'"},
	"zsh":  {[]string{"-d", "-i"}, ".zshrc", "fpath=(SCRIPTS $fpath); autoload -U compinit; compinit -u -D; PS1='" + prompt + "'"},
	"fish": {[]string{"-i"}, "fish/config.fish", "set fish_greeting; source SCRIPTS/consul-vip.fish; function fish_prompt; echo '" + prompt + "'; end"},
}

// typed are arguments of consul-vip as people type them, and what the program then gets. Of the
// names in Consul only one node's is harmless.
var typed = map[string]string{
	"sta\t":                   "status",
	"help mo\t":               "help move",
	"hist\t10.0.0.1\t":        "history 10.0.0.17",
	"status -loc\t":           "status -local",
	"agent -conf\tvi\t":       "agent -config=vip.hcl",
	"validate vi\t":           "validate vip.hcl",
	"announce -watch=q\t":     "announce -watch=quit",
	"move 10.0.0.1\t":         "move 10.0.0.17",
	"move fd77:\t":            "move fd77::1",
	"move 10.0.0.17 -to=we\t": "move 10.0.0.17 -to=web-1",
	"drain -node=\t":          "drain -node=web-1",
}

// TestCompletion types in real shells.
func TestCompletion(t *testing.T) {
	status := jsonStatus(t)
	for shell := range shells {
		t.Run(shell, func(t *testing.T) {
			t.Parallel()
			needs.Program(t, shell)
			dir := t.TempDir()
			fill(t, dir, shell, status)
			s := startShell(t, dir, shell)
			s.await(t, prompt)
			for line, want := range typed {
				s.write(t, "consul-vip "+line+"\r")
				got := s.await(t, `(?s)got<(.*?)>.*`+prompt)
				// fish puts a value behind its flag with a blank.
				assert.Equal(t, strings.ReplaceAll(want, "=", " "), strings.ReplaceAll(got, "=", " "), "%q", line)
			}
			if shell != "fish" {
				s.write(t, "consul-vip drain --node we\t\r")
				assert.Equal(t, "drain --node web-1", s.await(t, `(?s)got<(.*?)>.*`+prompt), "two dashes")
			}
			assert.NoFileExists(t, filepath.Join(dir, "hit"), "the shell has run a name")
		})
	}
}

// jsonStatus is what `consul-vip status -json` prints for a cluster with names that shells would
// run a program for.
func jsonStatus(t *testing.T) []byte {
	t.Helper()
	vips := []byte(`{"vips":{"10.0.0.17":100,"fd77::1":100,"$(touch hit)":100}}`)
	var pairs []pair
	for _, node := range []string{"web-1", "$(touch hit)", "`touch hit`", "x;touch hit;", "x'$(touch hit)'", "*"} {
		pairs = append(pairs, pair{"web/.members/" + node, vips, "s1"})
	}
	s := serveKV(t, pairs...)
	var stdout, stderr bytes.Buffer
	run([]string{"status", "-json", "-prefix=web", "-http-addr=" + s.URL}, &stdout, &stderr)
	require.Contains(t, stdout.String(), "$(touch hit)", &stderr)
	return stdout.Bytes()
}

// fill gives a shell its first file, a configuration, and a consul-vip that knows the names in
// status and otherwise prints its arguments.
func fill(t *testing.T, dir, shell string, status []byte) {
	t.Helper()
	scripts, err := filepath.Abs(completions)
	require.NoError(t, err)
	for name, text := range map[string]string{
		"vip.hcl":     "",
		"status.json": string(status),
		"bin/consul-vip": `#!/bin/sh
[ "$1 $2" != "status -json" ] || exec cat status.json
echo "got<$*>"
`,
		shells[shell].file: strings.ReplaceAll(shells[shell].begin, "SCRIPTS", scripts) + "\n",
	} {
		path := filepath.Join(dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		require.NoError(t, os.WriteFile(path, []byte(text), 0o700))
	}
}
