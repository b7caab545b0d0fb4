package link

import (
	"context"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/internal/lib/latest"
)

const (
	// filterInterval is the time between two tests for a source filter. One that is added is found within a minute, also if a
	// test fails.
	filterInterval = 20 * time.Second
	// After a silent member, the next one is tried sooner. Under max_arp_rate, a takeover from that member may need the frames.
	filterRetry       = time.Second
	cappedFilterRetry = 10 * time.Second
)

// followSourceFilter lets the wire test one member after the other, until ctx ends.
func (s *Set) followSourceFilter(ctx context.Context, l *Link) {
	for ctx.Err() == nil {
		keys, joined := s.Cluster.State()
		here, _ := l.state.Get()
		members := here.Members(keys, announcer.IPv4, "")
		if len(members) == 0 { // only then, because a former member that answers is not forgotten
			members = here.Former(keys, announcer.IPv4)
		}
		if len(members) > 0 {
			joined = nil
		}
		pause := filterRetry
		switch {
		case keys != nil && l.Wire.TrySourceFilter(ctx, members):
			pause = filterInterval
		case s.MaxARPRate > 0:
			pause = cappedFilterRetry
		}
		select {
		case <-time.After(latest.Align(time.Now(), pause)):
		case <-joined:
		case <-ctx.Done():
		}
	}
}
