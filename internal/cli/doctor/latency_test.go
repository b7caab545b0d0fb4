package doctor

import (
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
)

func TestLatency(t *testing.T) {
	const near, far = 120 * time.Millisecond, 1500 * time.Millisecond
	station := func(name string, gateway bool, roundTrip time.Duration) pingedWitness {
		return pingedWitness{Name: name, Count: announcer.PingCount{Sent: 20}, RoundTrip: roundTrip, wire: "eth0", gateway: gateway}
	}
	pinged := func(all ...pingedWitness) func(*Facts) { return func(f *Facts) { f.Pings = all } }
	expect(t, "latency", map[string]situation{
		"near gateway":  {pinged(station("gw", true, near), station("h2", false, far)), OK, "gw answers within 1s"},
		"far gateway":   {pinged(station("gw", true, far), station("h2", false, near)), Warning, "is gw, and takes 1.5s"},
		"named witness": {pinged(station("gw", true, far), station("switch", true, near)), OK, "switch answers"},
		"dead gateway":  {pinged(pingedWitness{wire: "eth0", gateway: true}, station("h2", false, far)), Warning, "is h2"},
	})
}
