package doctor

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
)

// The tests in integration/platform examine the tasks of a real Nomad.

func TestConfigurationOfATask(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		"job.hcl":   `http { address = env("NOMAD_ADDR_http") }`,
		"vip.hcl":   "vip \"10.77.0.100\" {}\nhttp { address = \":9555\" }\nconsul {\naddress = \"h1:8501\"\ntoken_file = \"secrets/token\"\n}",
		"other.hcl": "vip \"10.77.0.100\" {}\nconsul { prefix = \"other\" }",
	} {
		require.NoError(t, os.WriteFile(name, []byte(text), 0o600))
	}
	task := &Task{process: "task", files: []string{"job.hcl", "vip.hcl"}, env: map[string]string{
		"NOMAD_ADDR_http": "10.77.0.11:20000", "CONSUL_VIP_VIP_PRIORITY": "7",
	}}
	load := func(want bool, files ...string) *config.Config {
		cfg, meant, err := task.load(files)
		require.NoError(t, err)
		require.Equal(t, want, meant, files)
		return cfg
	}

	running := load(true)
	assert.Equal(t, 7, running.VIPs[0].Priority)
	assert.Equal(t, "task/cwd/secrets/token", running.Consul.TokenFile)
	assert.Equal(t, running, load(true, "vip.hcl"), "the file from which the job was printed")
	load(false, "other.hcl")

	task.container = true
	consul := load(true).Consul
	assert.Empty(t, consul.Address+consul.TokenFile, "a container's way to Consul")

	t.Setenv("CONSUL_VIP_CONSUL_PREFIX", "other")
	load(false)
}

func TestOnlyThisUsersAgentIsTrusted(t *testing.T) {
	trusted := func(file string, uid int) bool {
		process := t.TempDir()
		require.NoError(t, os.Symlink(file, process+"/exe"))
		require.NoError(t, os.WriteFile(process+"/status", fmt.Appendf(nil, "Name:\tconsul-vip\nUid:\t%d\t0\t0\t0\n", uid), 0o600))
		return runsAsThisUser(process, "consul-vip")
	}
	assert.True(t, trusted("/usr/bin/consul-vip (deleted)", os.Getuid()), "after an upgrade")
	assert.False(t, trusted("/usr/bin/consul-vip", os.Getuid()+1))
	assert.False(t, trusted("/usr/bin/other", os.Getuid()))
}
