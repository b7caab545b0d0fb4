package agent

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
)

func TestReloadNeedsTheInterfaceOfANewPool(t *testing.T) {
	load := func(text string) *config.Config {
		cfg, err := config.Parse("c.hcl", []byte(`vip "10.0.0.1" {}`+"\n"+text))
		require.NoError(t, err)
		return cfg
	}
	runFakeHost(t, load(""), nil, func(h *fakeHost) {
		require.Empty(t, h.since(func() { h.reload <- load("pool \"p\" {\naddresses = [\"10.0.0.9\"]\ninterface = \"eth9\"\n}") }))
		require.Equal(t, []any{"pool p: no such interface"}, h.logged("configuration not reloaded, nothing has changed", "error"))
	})
}
