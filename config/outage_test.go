package config

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestOnOutage(t *testing.T) {
	load := func(text string) (*Config, error) {
		path := filepath.Join(t.TempDir(), "c.hcl")
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		return Load(nil, path)
	}
	cfg, err := load(`
vip "10.0.0.1" {}
vip "10.0.0.2" { on_outage = "keep" }
group "web" {
  on_outage = "keep"
  vip "10.0.0.3" {}
  vip "10.0.0.4" { on_outage = "release" }
}`)
	require.NoError(t, err)
	var got []bool
	for _, v := range cfg.VIPs {
		got = append(got, v.OnOutage.Keeps())
	}
	assert.Equal(t, []bool{false, true, true, false}, got)

	for _, key := range []string{`bind = false`, `takeover = "strict"`} {
		_, err := load("vip \"10.0.0.1\" {\non_outage = \"keep\"\n" + key + "\n}")
		assert.ErrorContains(t, err, "c.hcl:2")
		assert.ErrorContains(t, err, key)
	}
}
