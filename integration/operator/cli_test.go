package operator

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// cli runs the binary outside of the lab and returns its exit code and output.
func cli(c *scene.Checks, args ...string) (code int, output string) {
	c.T.Helper()
	out, err := exec.Command(scene.Binary(), args...).CombinedOutput()
	var exit *exec.ExitError
	if !errors.As(err, &exit) {
		c.NoError(err)
		return 0, string(out)
	}
	return exit.ExitCode(), string(out)
}

// hclFile writes a configuration and returns its path.
func hclFile(c *scene.Checks, text string) string {
	c.T.Helper()
	path := filepath.Join(c.T.TempDir(), "vip.hcl")
	c.NoError(os.WriteFile(path, []byte(text), 0o644))
	return path
}

func TestConfigurationErrors(t *testing.T) {
	for name, tt := range map[string]struct {
		text string
		at   string   // line and column
		want []string // besides
	}{
		"unknown key":      {"vip \"10.77.0.100\" {\n  prioritty = 1\n}\n", ":2:3:", []string{"prioritty = 1", `Did you mean "priority"?`}},
		"address twice":    {"vip \"10.77.0.100\" {}\nvip \"10.77.0.100\" {}\n", ":2:5:", nil},
		"dead_man too low": {"vip \"10.77.0.100\" {\n  dead_man = \"1s\"\n}\n", ":2:14:", []string{"2s"}},
		"TTL out of range": {"consul {\n  session_ttl = \"2d\"\n}\nvip \"10.77.0.100\" {}\n", ":2:17:", []string{`"2d"`}},
		"link-local":       {"vip \"fe80::1\" {}\n", ":1:5:", []string{"link-local"}},
		"no HCL":           {"vip \"10.77.0.100\" {\n", ":1:", nil},
	} {
		t.Run(name, func(t *testing.T) {
			c := scene.NewChecks(t)
			file := hclFile(c, tt.text)
			for _, args := range [][]string{{"validate", file}, {"agent", "-config=" + file}, {"agent", "--config", file}} {
				code, output := cli(c, args...)
				c.Equal(3, code, output)
				c.Contains(output, file+tt.at)
				for _, want := range tt.want {
					c.Contains(output, want)
				}
			}
		})
	}
}

func TestUsageErrors(t *testing.T) {
	c := scene.NewChecks(t)
	for _, args := range [][]string{
		{}, {"nonsense"}, {"agent"}, {"agent", "-nonsense"}, {"agent", "-config=a", "b"},
		{"validate"}, {"status", "-nonsense"}, {"status", "10.77.0.100", "nonsense"},
		{"move"}, {"move", "10.77.0"}, {"unpin"}, {"release"}, {"drain", "nonsense"}, {"undrain", "nonsense"},
	} {
		code, output := cli(c, args...)
		c.Equal(2, code, "%q: %s", args, output)
		c.NotEmpty(output)
	}
}

func TestValidateAndVersion(t *testing.T) {
	c := scene.NewChecks(t)
	code, output := cli(c, "validate", hclFile(c, `vip "10.77.0.100" {}`))
	c.Zero(code, output)
	code, output = cli(c, "version")
	c.Zero(code)
	c.Contains(output, "consul-vip")
}

// TestNoInterface configures an address that belongs to none of the host's networks.
func TestNoInterface(t *testing.T) {
	c := scene.NewChecks(t)
	w := scene.SharedLab(t)
	h := w.Servers[0]
	out, err := h.Run(t.Context(), lab.Command{Args: []string{w.ConsulVIP, "agent", "-config=" + hclFile(c, `vip "192.0.2.1" {}`)}})
	var exit *exec.ExitError
	c.ErrorAs(err, &exit, "%s", out)
	c.Equal(1, exit.ExitCode())
	c.ErrorContains(err, "192.0.2.1")
}

// TestStatusWithoutConsul asks where there is no Consul.
func TestStatusWithoutConsul(t *testing.T) {
	c := scene.NewChecks(t)
	code, output := cli(c, "status", "-http-addr=127.0.0.1:1")
	c.Equal(1, code)
	c.Contains(output, "127.0.0.1:1")
}
