package agent

import (
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/saved"
	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
)

const standbyHook = `hook "stop" {
	on = ["standby"]
	command = ["stop"]
}
`

// readOnlyDisk has the saved state of a previous process in the same boot.
type readOnlyDisk string

func (d readOnlyDisk) Read() ([]byte, error) { return []byte(d), nil }
func (readOnlyDisk) Write([]byte) error      { return nil }
func (readOnlyDisk) Boot() saved.Boot        { return saved.Boot{ID: "b"} }

func TestStandby(t *testing.T) {
	const (
		first  = "standby 10.0.0.1 eth0: started"
		second = "standby 10.0.0.2 eth0: started"
		pool   = "pool \"p\" {\naddresses = [\"10.0.0.200-10.0.0.209\"]\nservices = [\"web\"]\n}\n"
	)
	leftOver := func(prefix string) func(*fakeHost) {
		return func(h *fakeHost) {
			h.leftovers = map[Place]Leftover{{7, netip.MustParsePrefix(prefix)}: {leftAddress{host: h, name: prefix}, 5 * time.Second}}
		}
	}
	restartedWith := func(addr string) func(*fakeHost) {
		return func(h *fakeHost) {
			h.disk = readOnlyDisk(fmt.Sprintf(`{"version":1,"node":"h1","prefix":%q,"written":%q,"boot":"b","left":[%q]}`,
				config.DefaultPrefix, time.Now().Format(time.RFC3339), addr))
		}
	}
	for name, test := range map[string]struct {
		head, other string
		prepare     func(*fakeHost)
		want        []string
	}{
		"a host without addresses":            {other: "10.0.0.2", want: []string{first, second}},
		"one has bind = false":                {other: "10.0.0.2 bind = false", want: []string{first}},
		"one has no interface":                {other: "10.9.0.2", want: []string{first}},
		"one is left over":                    {other: "10.0.0.2", prepare: leftOver("10.0.0.2/32")},
		"with another prefix length":          {other: "10.0.0.2", prepare: leftOver("10.0.0.2/25")},
		"one of a pool is left over":          {head: pool, other: "10.0.0.2", prepare: leftOver("10.0.0.200/32")},
		"a restart left an unbound one":       {other: "10.0.0.2 bind = false", prepare: restartedWith("10.0.0.2")},
		"a restart left one that has expired": {other: "10.0.0.2", prepare: restartedWith("10.0.0.2"), want: []string{first, second}},
		"keepalived has one":                  {other: "10.0.0.2", prepare: func(h *fakeHost) { h.setForeign(netip.MustParseAddr("10.0.0.2")) }},
		"a second agent has its own":          {other: "10.0.0.2", prepare: leftOver("10.0.0.3/32"), want: []string{first, second}},
	} {
		t.Run(name, func(t *testing.T) {
			runFakeHost(t, fixture.Config(t, standbyHook+test.head, "10.0.0.1", test.other), test.prepare, func(h *fakeHost) {
				assert.Equal(t, test.want, h.hooks.Texts())
			})
		})
	}
}

func TestNoStandbyAtAReload(t *testing.T) {
	runFakeHost(t, fixture.Config(t, "", "10.0.0.1"), nil, func(h *fakeHost) {
		h.reload <- fixture.Config(t, standbyHook, "10.0.0.1", "10.0.0.2")
		synctest.Wait()
		assert.Len(t, h.agent.slots, 2)
		assert.Empty(t, h.hooks.Texts())
	})
}
