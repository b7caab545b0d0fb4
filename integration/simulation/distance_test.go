package simulation

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// After a stall each host must hear its witnesses three times in a row, or it takes no address.
func TestASlowLinkIsNoDeadEnd(t *testing.T) {
	for _, pings := range []bool{true, false} {
		t.Run(fmt.Sprint("pings ", pings), func(t *testing.T) {
			lineupSetting{noHostCheck: true, dropsPings: !pings}.inEachFamily(t, 2, func(t *testing.T, s lineup) {
				standby := s.line[0]
				defer s.slowDown(standby.kernel.mac, lag{in: 150 * ms})()
				end := switchStalls(s.cluster, fault{})
				time.Sleep(6 * sec)
				end()
				time.Sleep(8 * sec)
				assert.NotContains(t, string(s.consul.Get(s.keys.Member(standby.name)).Value), "hears neither")
			})
		})
	}
}
