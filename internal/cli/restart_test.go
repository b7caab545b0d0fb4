package cli

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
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

func TestOnlySIGINTAnnouncesARestart(t *testing.T) {
	_, _, _, err := untilStopOrRestart("SIGUSR1", nil)
	assert.EqualError(t, err, `RESTART_KILL_SIGNAL is "SIGUSR1", but can only be SIGINT`)
}
