package config

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestResetConnections(t *testing.T) {
	path := filepath.Join(t.TempDir(), "c.hcl")
	require.NoError(t, os.WriteFile(path, []byte(`
vip "10.0.0.1" {}
vip "10.0.0.2" { reset_connections = true }
group "db" {
  vip "10.0.0.3" { reset_connections = true }
}
pool "db" {
  addresses         = ["10.0.1.0/24"]
  reset_connections = true
}`), 0o600))
	cfg, err := Load(nil, path)
	require.NoError(t, err)
	var got []bool
	for _, v := range append(cfg.VIPs, cfg.Pools[0].Template) {
		got = append(got, v.ResetConnections)
	}
	assert.Equal(t, []bool{false, true, true, true}, got)
}
