package agent

import (
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/discovery"
)

func TestReloadNeedsTheInterfaceOfANewPool(t *testing.T) {
	load := func(text string) *config.Config {
		cfg, err := config.Texts{"c.hcl": []byte(`vip "10.0.0.1" {}` + "\n" + text)}.Load(nil, "c.hcl")
		require.NoError(t, err)
		return cfg
	}
	runFakeHost(t, load(""), nil, func(h *fakeHost) {
		require.Empty(t, h.since(func() { h.reload <- load("pool \"p\" {\naddresses = [\"10.0.0.9\"]\ninterface = \"eth9\"\n}") }))
		require.Equal(t, []any{"pool p: no such interface"}, h.logged("configuration not reloaded, nothing has changed", "error"))
	})
}

// An address is granted only once the keys are known, and its service may have a result by then.
func TestTheFirstGrantLogsItsHealth(t *testing.T) {
	for message, g := range map[string]discovery.Grant{
		"a service has a warning": {Health: discovery.Healthy, Warning: "busy"},
		"a service is fit":        {Health: discovery.Healthy},
		"a service is not fit":    {Health: discovery.Unhealthy},
	} {
		var log strings.Builder
		g.Service = "web"
		a := agent{log: hclog.New(&hclog.LoggerOptions{Output: &log})}
		a.logDecision(discovery.Decision{}, discovery.Decision{Grants: []discovery.Grant{g}})
		require.Contains(t, log.String(), "a service asks for an address")
		require.Contains(t, log.String(), message)
	}
}
