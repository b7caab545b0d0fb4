package config_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
)

func TestMissesFollowTheIntervalUnlessSet(t *testing.T) {
	const ms = time.Millisecond
	for name, tt := range map[string]struct {
		variable, top, own string
		interval           time.Duration
		misses             int
	}{
		"nothing set":              {interval: 25 * ms, misses: 32},
		"inherited interval":       {top: `interval = "50ms"`, interval: 50 * ms, misses: 16},
		"interval of a variable":   {variable: "INTERVAL=10ms", interval: 10 * ms, misses: 80},
		"own interval":             {top: `interval = "10ms"`, own: `interval = "50ms"`, interval: 50 * ms, misses: 16},
		"rounded up":               {own: `interval = "30ms"`, interval: 30 * ms, misses: 27},
		"at least 8":               {own: `interval = "1s"`, interval: time.Second, misses: 8},
		"at most 100":              {own: `interval = "5ms"`, interval: 5 * ms, misses: 100},
		"null is not set":          {top: `misses = null`, own: `interval = "50ms"`, interval: 50 * ms, misses: 16},
		"own misses":               {top: `interval = "50ms"`, own: `misses = 3`, interval: 50 * ms, misses: 3},
		"inherited misses":         {top: `misses = 8`, own: `interval = "50ms"`, interval: 50 * ms, misses: 8},
		"inherited usual misses":   {top: `misses = 32`, own: `interval = "50ms"`, interval: 50 * ms, misses: 32},
		"inherited 0":              {top: `misses = 0`, own: `interval = "50ms"`, interval: 50 * ms},
		"misses of a variable":     {variable: "MISSES=8", own: `interval = "50ms"`, interval: 50 * ms, misses: 8},
		"0 of a variable":          {variable: "MISSES=0", own: `interval = "50ms"`, interval: 50 * ms},
		"own 0 without inheriting": {own: `misses = 0`, interval: 25 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			file, own := filepath.Join(t.TempDir(), "vip.hcl"), "\nhost_check { "+tt.own+" }\n"
			src := "host_check { " + tt.top + " }\n" + `vip "10.77.0.100" {` + own + "}\n" + `pool "web" {` + own + `addresses = ["10.77.0.128/28"]` + "\n}"
			require.NoError(t, os.WriteFile(file, []byte(src), 0o600))
			var environ []string
			if tt.variable != "" {
				environ = []string{"CONSUL_VIP_HOST_CHECK_" + tt.variable}
			}
			cfg, err := config.Load(environ, file)
			require.NoError(t, err)
			want := config.HostCheck{Interval: tt.interval, Misses: tt.misses}
			assert.Equal(t, want, cfg.VIPs[0].HostCheck, "of the vip")
			assert.Equal(t, want, cfg.Pools[0].Template.HostCheck, "of the pool")
		})
	}
}
