package simulation

import (
	"cmp"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// warningFaults give the service web a warning in Consul. A local check does not see it.
var warningFaults = []kind{
	{name: "service warns", weight: 4, shortest: 100 * ms, longest: 10 * sec, begin: serviceWarns, cause: availability.FailedCheck, followed: true},
	{name: "service is overloaded", weight: 2, shortest: 45 * sec, longest: 90 * sec, begin: serviceOverloaded, cause: availability.FailedCheck, followed: true},
	{name: "service wavers", weight: 2, begin: serviceWavers, cause: availability.FailedCheck, followed: true},
}

// warnings is why the service web of a host has a warning. The cluster's mutex guards it.
type warnings struct {
	causes int           // that are under way
	last   time.Duration // when one has last ended; 0: never
	weak   int           // faults in which the service cannot bear the load of an address
}

// warn gives the host's service a warning until the function that it returns is called.
func (h *host) warn() (pass func()) {
	add := func(n int) {
		h.cluster.mu.Lock()
		defer h.cluster.mu.Unlock()
		h.warnings.causes += n
		h.warnings.last = h.cluster.log.elapsed()
		h.cluster.log.add(h.name, "service %s has a warning: %t", web.Name, h.warnings.causes > 0)
	}
	add(1)
	return func() { add(-1) }
}

// warns reports whether Consul shows a warning for a service of the host. Call it with the mutex held.
func (h *host) warns(service string) bool {
	return service == web.Service && h.warnings.causes > 0 && h.failure(service) == ""
}

// heedsWarnings reports whether Consul checks the service web for an address of the host. Call it with the mutex held.
func (h *host) heedsWarnings(addr netip.Addr) bool {
	return slices.Contains(h.probings(addr), probing{web.Service, true})
}

// warnsFor reports whether the host has a warning for an address. Call it with the mutex held.
func (h *host) warnsFor(addr netip.Addr) bool { return h.warns(web.Service) && h.heedsWarnings(addr) }

// heededAddr returns an address for which a warning counts, if there is one. It prefers that of the fault.
func (c *cluster) heededAddr(f fault) (netip.Addr, bool) {
	for _, addr := range slices.Concat(c.addrs[f.addr:], c.addrs) {
		if len(c.hostsWhere(func(h *host) bool { return h.heedsWarnings(addr) })) > 0 {
			return addr, true
		}
	}
	return netip.Addr{}, false
}

// serviceWarns gives a warning to an owner, to any host or to all, wherever the addresses go. To a script that exits with 1, a
// dead service looks so.
func serviceWarns(c *cluster, f fault) func() {
	if f.draw%3 == 0 {
		return eachOf(c.hosts, (*host).warn)
	}
	return c.hostOrOwner(f).warn()
}

// eachOf begins something on several hosts, and returns what ends it on all.
func eachOf(hosts []*host, begin func(*host) (end func())) func() {
	var ends []func()
	for _, h := range hosts {
		ends = append(ends, begin(h))
	}
	return func() {
		for _, end := range ends {
			end()
		}
	}
}

// serviceOverloaded lets the clients of an address overload its owner, or any host that has it.
func serviceOverloaded(c *cluster, f fault) func() {
	addr, heeded := c.heededAddr(f)
	if !heeded {
		return nil
	}
	draw, weak := f.rand(), c.hosts
	if owner := c.ownerOf(addr); owner != nil && draw.IntN(4) == 0 {
		weak = []*host{owner}
	}
	l := load{addr, pick(draw, sec, 2*sec, 5*sec), pick(draw, 500*ms, 2*sec, 4*sec)}
	defer eachOf(weak, l.burden)()
	time.Sleep(f.lasts)
	c.judge.then(f, availability.FailedCheck, nil)
	return nil
}

// A load is the clients of an address. A service that cannot bear them warns after a delay, and recovers some time after
// the address has left. Neither is a fault that begins or ends.
type load struct {
	addr            netip.Addr
	delay, recovery time.Duration
}

// burden makes a host's service warn under the load until the function that it returns is called.
func (l load) burden(h *host) (end func()) { return l.afflict(h, (*host).warn) }

// afflict is burden for a service that shows the load in any way.
func (l load) afflict(h *host, ail func(*host) (cure func())) (end func()) {
	c, stop := h.cluster, make(chan struct{})
	var feeling sync.WaitGroup
	feeling.Go(func() {
		defer c.count(&h.warnings.weak)()
		for l.await(h, true, l.delay, stop) {
			cure := ail(h)
			l.await(h, false, l.recovery, stop)
			cure()
		}
	})
	return func() {
		close(stop)
		feeling.Wait()
	}
}

// await waits until a host has had the address for some time, or has been without it. It returns false once stop is closed.
func (l load) await(h *host, has bool, d time.Duration, stop <-chan struct{}) bool {
	for since := time.Now(); time.Since(since) < d; {
		select {
		case <-stop:
			return false
		case <-time.After(settleStep):
		}
		if slices.Contains(h.cluster.ownersOf(l.addr), h) != has {
			since = time.Now()
		}
	}
	return true
}

// serviceWavers lets the service of an owner, which may be the preferred host, warn again and again.
func serviceWavers(c *cluster, f fault) func() {
	if addr, heeded := c.heededAddr(f); heeded {
		c.ailAgain(f, loopCrashes+mostReturns+1, (*host).warn, cmp.Or(c.ownerOf(addr), c.at(f)))
	}
	return nil
}
