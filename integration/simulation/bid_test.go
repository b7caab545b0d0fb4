package simulation

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/config"
)

// TestBidWithLostAnswers loses so many of the witness's answers that the proof of a bid has to pause. The same bid goes on
// when the witness answers again, and does not blame it.
func TestBidWithLostAnswers(t *testing.T) {
	needsOverlay(t)
	const gatewayOff = 160 * ms
	synctest.Test(t, func(t *testing.T) {
		cfg := plainConfig(1)
		cfg.VIPs[0].OnOutage = config.OutageFailover
		cfg.VIPs[0].HostCheck.Misses = 0 // its verdict would replace the proof
		c, addr := newPlain(cfg, 2).withGateway(), cfg.VIPs[0].Addr()
		var took time.Duration
		crashes := kind{name: "crash and lost answers", machine: true, begin: func(c *cluster, _ fault) (end func()) {
			time.Sleep(c.feltFor())
			const kindBid = 1
			signals := 0
			bid := c.net.sent.watch(func(f *frame) bool {
				if f.probes() && f.to.isGroup() && f.target == addr && f.payload[18] == announcer.SignalMark && f.payload[19] == kindBid {
					signals++
				}
				return signals == 2 // the first only asks for vetoes
			})
			defer bid.stop()
			c.consul.StopServers(5 * sec)
			end = c.powerOff(c.ownerOf(addr))
			_, bids := bid.await(2 * sec)
			assert.True(t, bids)

			began := time.Now()
			c.locked(func() { c.net.gateway.on = false })
			time.Sleep(gatewayOff)
			c.locked(func() { c.net.gateway.on = true })
			for c.ownerOf(addr) == nil && time.Since(began) < 3*sec {
				time.Sleep(ms)
			}
			took = time.Since(began)
			return end
		}}
		c.run([][]fault{{{number: 1, kind: &crashes}}})
		require.Empty(t, c.failures.String())
		assert.InDelta(t, gatewayOff+announcer.UnmeasuredSilence, took, float64(gatewayOff/2))
		assert.False(t, strings.Contains(c.log.String(), "no witness answers"), "the log blames the witness")
	})
}
