package simulation

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// A lapse of the hosts' own addresses, as in a reconfiguration or while the DHCP server is down, must unbind nothing. With
// "release,cable", a long one is an outage of Consul, which ends the owner's session.
func TestLapseOfOwnAddressesMovesNothing(t *testing.T) {
	for name, tt := range map[string]struct {
		hosts   []role
		lasts   time.Duration
		layouts []lastingLayout
	}{
		"the owner for 2 s": {[]role{"owner"}, 2 * sec, []lastingLayout{"release,cable", "failover,group", "failover,cable,ipv6"}},
		"all for 10 s":      {[]role{"owner", "standby"}, 10 * sec, []lastingLayout{"release", "keep,cable", "failover,cable"}},
		"all for long":      {[]role{"owner", "standby"}, time.Minute, []lastingLayout{"release,preempt", "failover,group", "failover,ipv6", "keep,cable", "failover,cable"}},
	} {
		for _, layout := range tt.layouts {
			t.Run(name+"/"+string(layout), func(t *testing.T) {
				inVariants(t, 3, func(t *testing.T, seed uint64) {
					l := newLasting(t, seed, layout)
					l.run(func() {
						_, before := l.look()
						var ends []func()
						for _, h := range tt.hosts {
							ends = append(ends, l.impose(condition{lostAddress, h}))
						}
						time.Sleep(tt.lasts)
						for _, end := range ends {
							end()
						}
						time.Sleep(time.Minute)
						_, after := l.look()
						assert.Equal(t, before, after, "binds and unbinds")
					})
				})
			})
		}
	}
}
