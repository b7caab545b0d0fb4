package agent

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
)

func TestReloadLogsWorstCases(t *testing.T) {
	runFakeHost(t, fixture.Config(t, "", "10.0.0.1"), nil, func(h *fakeHost) {
		first := h.logged("worst case", "address_gone_within")
		h.since(func() { h.reload <- fixture.Config(t, "", `10.0.0.1 dead_man = "9s"`) })
		second := h.logged("worst case", "address_gone_within")
		require.Len(t, second, 2*len(first))
		assert.Equal(t, "10s", second[0])
		assert.Equal(t, "12s", second[len(first)])
	})
}

func TestWorstCasesOfAStrictTakeover(t *testing.T) {
	takenOver := func(lines string) (found []any) {
		runFakeHost(t, fixture.Config(t, "", "10.0.0.1 "+lines), nil, func(h *fakeHost) {
			found = h.logged("worst case", "taken_over_within")
		})
		return found
	}
	probe, strict := takenOver("host_check { misses = 0 }"), takenOver(`takeover = "strict"`) // which has no host check either
	require.Len(t, strict, len(probe))
	for i, within := range probe {
		if within == nil {
			continue // a lost carrier: no bound for the takeover
		}
		faster, err := time.ParseDuration(within.(string))
		require.NoError(t, err)
		assert.Equal(t, (faster + config.DefaultSessionTTL).String(), strict[i])
	}
}

// With bind = false the kernel does not remove the address, so the log gives no time for that.
func TestWorstCasesOfUnboundAddresses(t *testing.T) {
	const hook = `hook "attach" {
		on      = ["acquired"]
		command = ["true"]
	}`
	runFakeHost(t, fixture.Config(t, hook, "10.0.0.1 bind = false"), nil, func(h *fakeHost) {
		require.Len(t, h.logged("worst case", "failure"), 2)
		assert.Equal(t, []any{nil, nil}, h.logged("worst case", "address_gone_within"))
	})
}
