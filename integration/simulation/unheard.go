package simulation

import (
	"net/netip"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// excuseUnheardStandIn grants an excuse to two owners, if nothing could tell the one that has just bound the address of the other one:
// neither the lock's record, nor a signal, nor an answer to a probe. Call it with the network's mutex held.
func (c *cluster) excuseUnheardStandIn(addr netip.Addr, binder, standIn *host) {
	v := c.vipOf(addr)
	if !v.OnOutage.FailsOver() || !c.net.segment.arpless[standIn.kernel.mac] {
		return
	}
	newcomer, old := binder.latest.Load(), standIn.latest.Load()
	stoodIn := standIn.kernel.addresses[addr].added
	dead := old != nil && old.gate.ctx.Err() != nil
	cameLater := newcomer != nil && max(newcomer.began, newcomer.configured.of(addr)) > stoodIn
	unrecorded := !c.ledger.held(c.lockOf(addr), standIn.name, stoodIn)
	if dead && cameLater && unrecorded {
		c.net.grant(unheardStandIn, grant{host: binder.name, addr: addr, extra: availability.Settings{DeadMan: v.DeadMan, JustBound: true}.Lifetime()})()
	}
}

// configuredSince knows since when each address has been in the configuration of a process. It is safe for concurrent use.
type configuredSince struct {
	mu    sync.Mutex // guards times
	times map[netip.Addr]time.Duration
}

// note takes a configuration that the process has just read.
func (s *configuredSince) note(cfg *config.Config, now time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	times := make(map[netip.Addr]time.Duration)
	for _, v := range cfg.VIPs {
		since, known := s.times[v.Addr()]
		if !known {
			since = now
		}
		times[v.Addr()] = since
	}
	s.times = times
}

// of returns 0 for an address that is not configured.
func (s *configuredSince) of(addr netip.Addr) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.times[addr]
}
