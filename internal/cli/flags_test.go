package cli

import (
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestFlagsAmongArguments(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("-b.hcl", nil, 0o600))
	for line, want := range map[string]string{
		"-id=x a b":       "a b",
		"a -id=x b":       "a b",
		"a b -id x":       "a b",
		"- -id x":         "-",
		"-id x":           "",
		"a -id x -- -c":   "a -c",
		"-id x -- a -id":  "a -id",
		"a -b.hcl --id x": "a -b.hcl",
		"-on a -id=x":     "a",
	} {
		fs := flagSet("test", io.Discard)
		id := fs.String("id", "", "")
		fs.Bool("on", false, "")
		require.NoError(t, parse(fs, strings.Fields(line)), line)
		assert.Equal(t, "x", *id, line)
		assert.Equal(t, want, strings.Join(fs.Args(), " "), line)
	}
}

// Each command must reject the flag as a flag, not as one argument too many.
func TestEveryCommandReadsFlagsAfterArguments(t *testing.T) {
	for name := range commands {
		var stderr strings.Builder
		assert.Equal(t, exitUsage, run([]string{name, "argument", "-unknown"}, io.Discard, &stderr), name)
		assert.Contains(t, stderr.String(), "flag provided but not defined: -unknown", name)
	}
}

func TestSwitchWithSeparateValue(t *testing.T) {
	var stderr strings.Builder
	assert.Equal(t, exitUsage, run([]string{"release", "10.77.0.100", "-hold", "false"}, io.Discard, &stderr))
	assert.Contains(t, stderr.String(), "write -hold=false")
}

func TestOperatorFlags(t *testing.T) {
	f := newOperatorFlags("move", io.Discard)
	require.NoError(t, f.parse([]string{"--", "10.77.0.100", "-timeout", "5"}))
	assert.Equal(t, 5*time.Second, f.timeout)
	assert.Equal(t, []string{"10.77.0.100"}, f.args)
}

func TestParseAddress(t *testing.T) {
	for text, want := range map[string]string{
		"10.77.0.100/24": "10.77.0.100", "10.77.0.100\r": "10.77.0.100", "::ffff:10.77.0.100": "10.77.0.100",
		"FD77::ABC/64": "fd77::abc", "[fd77::abc]": "fd77::abc",
	} {
		addr, err := parseAddress(text)
		require.NoError(t, err)
		assert.Equal(t, want, addr.String())
	}
	for _, text := range []string{"", "10.77.0.100/33", "10.77.0.100/pin", "[fd77::abc"} {
		_, err := parseAddress(text)
		assert.ErrorContains(t, err, "is not an IP address")
	}
}

func TestValidateTakesConfigFlag(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("a.hcl", []byte(`vip "10.77.0.100" {}`), 0o600))
	require.NoError(t, os.WriteFile("b.hcl", []byte(`vip "10.77.0.101" {}`), 0o600))
	var stdout strings.Builder
	assert.Equal(t, exitOK, run([]string{"validate", "a.hcl", "-config=b.hcl"}, &stdout, io.Discard))
	assert.Contains(t, stdout.String(), "2 VIPs")
}
