package doctor

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestShutdown(t *testing.T) {
	const (
		stop  = "ExecStop={ path=/usr/bin/consul-vip ; argv[]=/usr/bin/consul-vip stop -if-shutting-down ; ignore_errors=yes }\n"
		leave = "ExecStop={ path=/usr/bin/consul ; argv[]=/usr/bin/consul leave ; ignore_errors=no }\n"
		other = "ExecStop={ path=/usr/bin/docker ; argv[]=/usr/bin/docker stop consul ; ignore_errors=no }\n"
	)
	shipped, err := os.ReadFile("../../../examples/consul-shutdown.conf")
	require.NoError(t, err)
	runs := func(unit, commands string) func(*Facts) {
		return func(f *Facts) { f.Shutdown = &consulShutdown{unit, commands, "/usr/local/bin/consul-vip"} }
	}
	expect(t, "shutdown", map[string]situation{
		"loaded":       {runs("consul.service", stop), OK, ""},
		"not loaded":   {runs("consul.service", ""), Warning, "'ExecStop=" + assignments(string(shipped))["ExecStop"] + "'"},
		"another name": {runs("consul-server.service", leave), Warning, " >/etc/systemd/system/consul-server.service.d/consul-vip.conf "},
		"leaves first": {runs("consul.service", leave+stop), Warning, "runs /usr/bin/consul before"},
		"leaves last":  {runs("consul.service", stop+leave), OK, ""},
		"Docker first": {runs("consul.service", other+leave+stop), Warning, "runs /usr/bin/docker before"},
		"its fix":      {runs("consul.service", other+stop), Warning, ": ExecStop=" + assignments(string(shipped))["ExecStop"] + "\n"},
		"fixed":        {runs("consul.service", stop+other+stop), OK, ""},
	})
	assert.Empty(t, shutdown(healthy()), "without Nomad or systemd")
}

func TestServiceGroup(t *testing.T) {
	for groups, unit := range map[string]string{
		"0::/system.slice/consul-server.service\n":                                       "consul-server.service",
		"2:cpu:/\n1:name=systemd:/system.slice/system-consul.slice/consul@dc1.service\n": "consul@dc1.service",
		"0::/user.slice/user-0.slice/user@0.service/app.slice/tmux.scope\n":              "",
	} {
		assert.Equal(t, unit, serviceGroup.FindString(groups), groups)
	}
}
