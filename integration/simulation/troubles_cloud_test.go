package simulation

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A cloudTrouble happens to an address with bind = false on three hosts, of which the first is preferred.
type cloudTrouble struct {
	name    string
	preempt bool
	// outage is how long the provider fails for all hosts, from when an operator moves the address to the second host.
	outage time.Duration
	broken int // the host whose hook never works once the trouble has begun
}

// cloudWatched is how long each trouble is watched.
const cloudWatched = 3 * time.Minute

var cloudTroubles = []cloudTrouble{
	{name: "provider-down-5s-standby-broken", outage: 5 * sec, broken: 2},
	{name: "provider-down-100s-standby-broken", outage: 100 * sec, broken: 2},
	{name: "preferred-hook-broken", preempt: true, broken: 0},
}

func (tr cloudTrouble) String() string {
	return fmt.Sprintf("%s,for-%.0fs", tr.name, cloudWatched.Seconds())
}

// measure counts the moves of the lock, and the time in which the address is not attached.
func (tr cloudTrouble) measure(t *testing.T, seed uint64) (c cost) {
	cfg := shippedConfig()
	moveToCloud(&cfg, addressesOf(cfg)...)
	s := newScript(t, seed, cfg, 3)
	if tr.preempt {
		s.preemptFor(s.hosts[0])
	} else {
		s.preferForAll(s.hosts[0])
	}
	go s.net.segment.deliver(t.Context().Done())
	defer s.stop()
	for _, h := range s.hosts {
		s.mu.Lock()
		h.ensure()
		s.mu.Unlock()
		time.Sleep(2 * sec)
	}
	require.True(t, s.attachedHost(s.addr) == s.hosts[0], "the preferred host has not attached the address")

	s.hosts[tr.broken].breakHook()
	if tr.outage > 0 {
		time.AfterFunc(tr.outage, eachOf(s.hosts[:2], (*host).breakHook))
	}
	before := s.ledger.custodyOf(s.lockOf(s.addr)).changes
	s.send(s.hosts[1])
	for began := time.Now(); time.Since(began) < cloudWatched; time.Sleep(ms) {
		if s.attachedHost(s.addr) == nil {
			c[noPageMillis]++
		}
	}
	c[moveCount] = (s.ledger.custodyOf(s.lockOf(s.addr)).changes - before) / 2
	assert.Empty(t, s.failures.String())
	return c
}
