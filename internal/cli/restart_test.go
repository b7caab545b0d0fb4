package cli

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
)

func TestSessionChange(t *testing.T) {
	running := config.Config{Consul: config.Consul{Prefix: "p", Service: "s", SessionTTL: 30 * time.Second, CheckTTL: 5 * time.Second}}
	for key, change := range map[string]func(*config.Config){
		"node_name":          func(c *config.Config) { c.NodeName = "h9" },
		"consul.prefix":      func(c *config.Config) { c.Consul.Prefix = "q" },
		"consul.service":     func(c *config.Config) { c.Consul.Service = "t" },
		"consul.session_ttl": func(c *config.Config) { c.Consul.SessionTTL *= 2 },
		"consul.check_ttl":   func(c *config.Config) { c.Consul.CheckTTL = 0 },
	} {
		next := running
		change(&next)
		assert.EqualError(t, sessionChange(&running, &next), key+" has changed")
	}

	next := running
	next.Consul.CheckTTL, next.Consul.TokenFile, next.MaxARPRate = time.Second, "token", config.MinARPRate
	assert.NoError(t, sessionChange(&running, &next))
	running.Consul.CheckTTL, next.Consul.CheckTTL, next.Consul.Service = 0, 0, "t"
	assert.NoError(t, sessionChange(&running, &next), "without a check, the session does not depend on the service")
}

func TestMeaningOfSIGINT(t *testing.T) {
	for _, tt := range []struct {
		restart, ask string
		want         interrupt
		refusal      string
	}{
		{want: interruptStops},
		{restart: "SIGINT", want: interruptRestarts},
		{ask: "SIGINT", want: interruptAsksNomad},
		{restart: "SIGINT", ask: "SIGINT", want: interruptAsksNomad},
		{restart: "SIGUSR1", refusal: `RESTART_KILL_SIGNAL is "SIGUSR1", but can only be SIGINT`},
		{ask: "SIGTERM", refusal: `ASK_NOMAD_KILL_SIGNAL is "SIGTERM", but can only be SIGINT`},
	} {
		env := map[string]string{restartVariable: tt.restart, askNomadVariable: tt.ask}
		got, err := interruptOf(func(name string) string { return env[name] })
		if tt.refusal != "" {
			assert.EqualError(t, err, tt.refusal)
			continue
		}
		assert.NoError(t, err)
		assert.Equal(t, tt.want, got, "%v", env)
	}
}

func TestNextProcess(t *testing.T) {
	const valid, unknownKey = `vip "10.0.0.1" {}`, `vip "10.0.0.1" { colour = "red" }`
	for name, tt := range map[string]struct {
		program, file string
		known         bool
		obstacle      error
	}{
		"valid":                         {os.Args[0], valid, true, nil},
		"invalid":                       {os.Args[0], unknownKey, false, errNotValid},
		"a newer version knows the key": {"true", unknownKey, false, nil},
		"an older version refuses it":   {"false", valid, false, errNotValid},
		"the program has moved":         {"/no/such/program", valid, true, nil},
	} {
		file := filepath.Join(t.TempDir(), "vip.hcl")
		require.NoError(t, os.WriteFile(file, []byte(tt.file), 0o600))
		r := nextProcess(t.Context(), tt.program, []string{file}, fixture.Config(t, "", "10.0.0.1"))
		assert.Equal(t, tt.obstacle, r.Obstacle, name)
		assert.Equal(t, tt.known, r.Config != nil, name)
	}
}
