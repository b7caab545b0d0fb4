package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestImport(t *testing.T) {
	const sample = "vrrp_instance A {\n@h1 priority 150\n@h2 priority 50\nvirtual_ipaddress { 10.77.0.100 }\n}\n"
	dir := t.TempDir()
	good, bad := filepath.Join(dir, "keepalived.conf"), filepath.Join(dir, "bad.conf")
	require.NoError(t, os.WriteFile(good, []byte(sample), 0o600))
	differs, marked := filepath.Join(dir, "differs.conf"), filepath.Join(dir, "marked.conf")
	require.NoError(t, os.WriteFile(differs, []byte("include keepalived.conf\nstatic_routes {\n}\n"), 0o600))
	require.NoError(t, os.WriteFile(marked, []byte("\ufeff"+sample+"# Gr\xfc\xdfe\n"), 0o600))
	scripted := filepath.Join(dir, "scripted.conf")
	require.NoError(t, os.WriteFile(scripted, []byte("vrrp_instance A {\nnotify_master /bin/true\nvirtual_ipaddress { 10.77.0.100 }\n}\n"), 0o600))
	require.NoError(t, os.WriteFile(bad, []byte("vrrp_instance A {\n"+sample), 0o600))

	tests := map[string]struct {
		args           []string
		code           int
		stdout, stderr string
	}{
		"nothing":         {nil, exitUsage, "", "needs one file"},
		"two files":       {[]string{good, bad}, exitUsage, "", "needs one file"},
		"unknown flag":    {[]string{"-i", good}, exitUsage, "", "-i"},
		"help":            {[]string{"-h"}, exitOK, "-config-id", ""},
		"one host":        {[]string{"-config-id=h1", good}, exitOK, "255 - 150", ""},
		"another host":    {[]string{"-config-id=h2", good}, exitOK, "255 - 50", ""},
		"standard input":  {[]string{"-config-id=h1", "-"}, exitOK, "from standard input", ""},
		"a warning":       {[]string{differs}, exitOK, "Warning: line 2, static_routes", "differs.conf: line 2: Warning: static_routes"},
		"strict":          {[]string{differs, "-strict"}, exitFailure, "Warning: line 2, static_routes", "differs.conf: line 2: Warning: static_routes"},
		"strict and same": {[]string{"-strict", "-config-id=h1", good}, exitOK, "vip ", ""},
		"strict, a note":  {[]string{"-strict", scripted}, exitOK, "hook ", "Note: the systemd unit runs scripts in a sandbox"},
		"unnamed host":    {[]string{"-strict", "-config-id=h3", good}, exitFailure, "vip ", "the file has h1, h2"},
		"BOM and Latin-1": {[]string{"-strict", "-config-id=h1", marked}, exitOK, "vip ", ""},
		"endless device":  {[]string{"/dev/zero"}, exitConfig, "", "size limit of 4 MiB"},
		"no such file":    {[]string{filepath.Join(dir, "none")}, exitConfig, "", "none: no such file"},
		"bad file":        {[]string{bad}, exitConfig, "", "cannot import bad.conf: line 1: the block of vrrp_instance has no end"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			var stdout, stderr bytes.Buffer
			c := console{stdin: strings.NewReader(sample), stdout: &stdout, stderr: &stderr}
			if name == "help" { // the cli package handles it
				assert.Equal(t, test.code, run(append([]string{"import"}, test.args...), &stdout, &stderr))
			} else {
				assert.Equal(t, test.code, c.runImport(test.args))
			}
			assert.Contains(t, stdout.String(), test.stdout)
			assert.Contains(t, stderr.String(), test.stderr)
			if test.stderr == "" {
				assert.Empty(t, stderr.String())
			}
			if test.stdout == "" {
				assert.Empty(t, stdout.String())
			}
		})
	}
}

// TestImportAndValidate goes the way of the help text.
func TestImportAndValidate(t *testing.T) {
	var converted, out bytes.Buffer
	require.Equal(t, exitOK, run([]string{"import", "keepalived/testdata/haproxy.conf"}, &converted, &out), &out)
	file := filepath.Join(t.TempDir(), "vip.hcl")
	require.NoError(t, os.WriteFile(file, converted.Bytes(), 0o600))
	require.Equal(t, exitOK, run([]string{"validate", file}, &out, &out), &out)
	require.Contains(t, out.String(), "1 VIP")
}
