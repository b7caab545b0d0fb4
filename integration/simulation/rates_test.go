package simulation

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// ratedEvents are the ordinary events behind each row of the table in docs/reference/network.md#arp-rate.
var ratedEvents = map[string][]string{
	"idle":                            {"nothing"},
	"start, planned stop, host death": {"host-returns", "stop", "power-loss", "power-loss-after-move"},
	"killed or frozen owner":          {"kill"},
	"host death without Consul":       {"power-loss-of-leader", "death-in-outage"},
}

// promisedRates returns the ARP frames a second on a port that the manual promises, by event and by on_outage.
func promisedRates(t *testing.T) map[[2]string]int {
	page, err := os.ReadFile(filepath.Join(root, "docs/reference/network.md"))
	require.NoError(t, err)
	rates := map[[2]string]int{}
	for name, events := range ratedEvents {
		row := regexp.MustCompile(`\| ` + name + ` \| at most (\d+) \| at most (\d+) \|`).FindSubmatch(page)
		require.NotNil(t, row, "the manual has no figures for: %s", name)
		for _, event := range events {
			for mode, cell := range map[string][]byte{"release": row[1], "keep": row[1], "failover": row[2]} {
				rates[[2]string{event, mode}], err = strconv.Atoi(string(cell))
				require.NoError(t, err)
			}
		}
	}
	return rates
}

// TestRatesOfTheManual holds each port to the manual's figures. The table of costs would accept any rate that it has recorded.
func TestRatesOfTheManual(t *testing.T) {
	rates := promisedRates(t)
	for _, c := range costCases() {
		promised, rated := rates[[2]string{c.event.name, c.onOutage}]
		if !rated || c.site.name != "plain" {
			continue
		}
		t.Run(c.String(), func(t *testing.T) {
			inVariants(t, 3, func(t *testing.T, seed uint64) {
				s := c.start(t, seed)
				defer s.stop()
				peak := s.watchPeakRate()
				c.event.begin(s, s.owner())
				time.Sleep(c.event.watched)
				t.Log("frames:", peak())
				assert.LessOrEqual(t, peak(), promised)
			})
		})
	}
}

// watchPeakRate returns a function that tells the most ARP frames that a port has sent in any second from now on.
func (s script) watchPeakRate() func() int {
	peak, sent := 0, map[mac][]time.Time{}
	s.net.sent.watch(func(f *frame) bool {
		if !f.isPing() {
			sent[f.from] = append(slices.DeleteFunc(sent[f.from], func(at time.Time) bool { return time.Since(at) >= sec }), time.Now())
			peak = max(peak, len(sent[f.from]))
		}
		return false
	})
	return func() (n int) {
		s.locked(func() { n = peak })
		return n
	}
}
