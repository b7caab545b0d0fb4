package simulation

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// A strain makes a station slow, as a fault or as a nuisance. It excuses nothing: it only adds to the bounds.
//
// Together, the strains of a cluster keep the round trip between two hosts below half a second, and that to the gateway
// below a second. The manual names both limits.
type strain struct {
	host    *host // nil: the gateway
	lag     lag
	fetches int           // transfers to the host
	late    time.Duration // how long its process waits for the processor each time
}

// busyFaults are strains that come and go.
var busyFaults = []kind{
	straining("slow gateway", drawSlowGateway),
	straining("distant host", drawDistance),
	straining("full queue", drawFullQueue),
	straining("starved process", drawStarvation),
}

func drawSlowGateway(draw *rand.Rand, _ *host) strain {
	return strain{lag: lag{out: pick(draw, 5*ms, 20*ms, 120*ms, 250*ms)}}
}

func drawDistance(draw *rand.Rand, h *host) strain {
	oneWay := pick(draw, ms, 3*ms, 10*ms, 25*ms)
	return strain{host: h, lag: lag{oneWay, oneWay}}
}

// drawFullQueue draws a transfer from a host or to it.
func drawFullQueue(draw *rand.Rand, h *host) strain {
	wait := pick(draw, 30*ms, 70*ms, 150*ms)
	return pick(draw, strain{host: h, lag: lag{out: wait}}, strain{host: h, lag: lag{in: wait}, fetches: 1})
}

func drawStarvation(draw *rand.Rand, h *host) strain {
	return strain{host: h, late: pick(draw, 7*ms, 27*ms, 97*ms)}
}

// straining returns the kind of fault that puts a drawn strain on the cluster.
func straining(name string, draw func(*rand.Rand, *host) strain) kind {
	k := kind{name: name, weight: 3, shortest: 500 * ms, longest: 40 * sec, cause: availability.Harmless, bearable: forEver}
	k.strain = func(c *cluster, f fault) strain { return draw(f.rand(), c.at(f)) }
	k.begin = func(c *cluster, f fault) func() {
		s := k.strain(c, f)
		if f.draw%2 == 0 {
			c.tighten(s)
		} else {
			c.addStrain(s) // a burst fills a queue at once
		}
		return func() { c.relieve(s) }
	}
	return k
}

// drawStrains draws those of the cluster's nuisances.
func (c *cluster) drawStrains(draw *rand.Rand) (lasting []strain) {
	if c.nuisances.has(gatewayIsSlow) {
		lasting = append(lasting, drawSlowGateway(draw, nil))
	}
	if c.nuisances.has(distantHosts) {
		for _, h := range c.hosts {
			lasting = append(lasting, drawDistance(draw, h))
		}
	}
	if c.nuisances.has(fullQueue) {
		lasting = append(lasting, drawFullQueue(draw, pick(draw, c.hosts...)))
	}
	if c.nuisances.has(starvedHost) {
		lasting = append(lasting, drawStarvation(draw, pick(draw, c.hosts...)))
	}
	return lasting
}

// queueSteps is in how many steps tighten fills a queue.
const queueSteps = 10

// tighten puts a strain on a running cluster. A queue fills as if its port were sent twice what it carries.
func (c *cluster) tighten(s strain) {
	step := strain{s.host, lag{s.lag.out / queueSteps, s.lag.in / queueSteps}, 0, 0}
	c.addStrain(strain{s.host, lag{}, s.fetches, s.late})
	for range queueSteps {
		c.addStrain(step)
		time.Sleep(step.lag.roundTrip())
	}
}

func (c *cluster) relieve(s strain) {
	c.addStrain(strain{s.host, lag{-s.lag.out, -s.lag.in}, -s.fetches, -s.late})
}

// addStrain adds to the strains of a station.
func (c *cluster) addStrain(s strain) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	switch {
	case s.host != nil:
		k := s.host.kernel
		c.net.segment.addLag(k.mac, s.lag)
		k.traffic.addTransfers(s.fetches)
		s.host.processor.late.Add(int64(s.late))
	case c.net.gateway != nil:
		c.net.segment.addLag(c.net.gateway.mac, s.lag)
	}
}

// expectStrains sets the slowness by which a round is judged, which is that of the nuisances and of its own faults.
func (c *cluster) expectStrains(round []fault) {
	strains := slices.Clone(c.strains)
	for _, f := range round {
		if f.kind.strain != nil {
			strains = append(strains, f.kind.strain(c, f))
		}
	}
	c.net.slow.Store(new(slownessOf(strains)))
}

// slowness returns what the strains add to the bounds now.
func (n *network) slowness() availability.Slowness { return *n.slow.Load() }

// slownessOf returns the round trip between the two slowest stations, and the wait of the latest process.
func slownessOf(strains []strain) (s availability.Slowness) {
	trips, late := map[*host]time.Duration{}, map[*host]time.Duration{}
	for _, one := range strains {
		trips[one.host] += one.lag.roundTrip()
		late[one.host] += one.late
		s.Late = max(s.Late, late[one.host])
	}
	sorted := slices.Sorted(maps.Values(trips))
	for _, trip := range sorted[max(0, len(sorted)-2):] {
		s.RoundTrip += trip
	}
	return s
}
