package vip

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// The link of an address with bind = false, or without an interface, has no wire.
func TestALinkWithoutAWireTakesNobodyForGone(t *testing.T) {
	s := &newFakeVIP(nil).vip.segment
	s.link = link.NewMissing("", errTest)
	assert.True(t, s.ownerServes(t.Context(), kv.Record{Node: "h2"}))
	assert.True(t, s.memberAnswers(t.Context(), "h2"))
}

func TestListTime(t *testing.T) {
	f := newFakeVIP(nil)
	assert.Zero(t, f.vip.segment.listTime(), "before Consul has answered")
	for keys, want := range map[int]time.Duration{999: 0, 2000: 600 * time.Millisecond, 100_000: 1500 * time.Millisecond} {
		f.keys = &kv.State{Count: keys}
		assert.Equal(t, want, f.vip.segment.listTime(), "%d keys", keys)
	}
}

// strangerWire is a segment on which a stranger has the addresses from 10.0.1.first on.
type strangerWire struct {
	fixture.Wire
	first, asked, lost atomic.Int64
}

func (w *strangerWire) Of(netip.Addr) link.FamilyWire { return w }

func (w *strangerWire) SendSignalTo(_ context.Context, addr netip.Addr, _ announcer.Signal, to net.HardwareAddr) error {
	w.asked.Add(1)
	if w.lost.Add(-1) < 0 && int64(addr.As4()[3]) >= w.first.Load() {
		w.Claimed <- announcer.Claim{Addr: addr, MAC: to}
	}
	return nil
}

func TestAddressesShareTheProbesToAStranger(t *testing.T) {
	for _, n := range []int64{1, 2, 250} {
		synctest.Test(t, func(t *testing.T) {
			wire := &strangerWire{Claimed: make(chan announcer.Claim, 1)}
			l := link.New(&net.Interface{}, wire)
			var known strangers
			var silent atomic.Int64
			var waiting sync.WaitGroup
			for i := range n {
				cfg := &config.VIP{Prefix: netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, 1, byte(i)}), 32)}
				on := &segment{link: l, locks: &changingKeys{}, config: func() *config.VIP { return cfg }}
				waiting.Go(func() {
					assert.True(t, known.await(t.Context(), on, "02:00:00:00:00:66"), "it has answered")
					silent.Add(1)
				})
			}
			time.Sleep(time.Minute - time.Millisecond)
			assert.EqualValues(t, 5*60, wire.asked.Load(), "probes in a minute for %d addresses", n)

			wire.lost.Store(strangerMisses - 1)
			time.Sleep(time.Minute)
			assert.Zero(t, silent.Load(), "after a few lost probes")

			wire.first.Store(1)
			time.Sleep(time.Minute)
			assert.EqualValues(t, 1, silent.Load(), "after it has given up one of %d addresses", n)

			began := time.Now()
			wire.first.Store(n)
			waiting.Wait()
			assert.LessOrEqual(t, time.Since(began), strangerStall+300*time.Millisecond, "until %d addresses are tried", n)
			assert.Empty(t, known.all)
		})
	}
}

// changingKeys are the keys of a cluster with one other member, h3.
type changingKeys struct {
	Locks
	keys atomic.Pointer[kv.State]
}

func (c *changingKeys) State() (*kv.State, <-chan struct{}) { return c.keys.Load(), nil }

func (c *changingKeys) set(fields, session string) {
	c.keys.Store(fixture.KeysWith(map[string][2]string{"p/.members/h3": {`{"node":"h3","session":"s3","links":[{"macs":["02:00:00:00:00:33"]}],` + fields + `}`, session}}))
}

func TestHowLongAStrangerMustBeSilent(t *testing.T) {
	const (
		program  = `"ineligible":{"it is already bound to eth0 by another program":["10.0.1.0"]}`
		contends = `"vips":{"10.0.1.0":100}`
		unfit    = `"ineligible":{"check web: no disk":["10.0.1.0"]}`
		linkDown = `"ineligible":{"the link is down":["10.0.1.0"]}`
		unaware  = `"vips":{}`
		quick    = 300 * time.Millisecond

		member, virtual, outside = "02:00:00:00:00:33", "00:00:5e:00:01:3d", "02:00:00:00:00:66"
	)
	for name, tt := range map[string]struct {
		mac             string
		answering       []string // what h3 says while the stranger answers
		silent, session string   // and from then on
		hostCheck, want time.Duration
	}{
		"a machine without an agent":        {outside, []string{contends}, contends, "s3", 0, 5 * time.Second},
		"the same with a slow host check":   {outside, []string{contends}, contends, "s3", 8 * time.Second, 8 * time.Second},
		"a member's program lets go":        {member, []string{program}, contends, "s3", 8 * time.Second, quick},
		"the same on an ineligible member":  {member, []string{program}, unfit, "s3", 0, 5 * time.Second},
		"the member's link is down":         {member, []string{program}, linkDown, "s3", 0, 5 * time.Second},
		"the stranger is not that program":  {outside, []string{program}, contends, "s3", 0, 5 * time.Second},
		"the member stalls":                 {member, []string{program}, program, "s3", 0, 5 * time.Second},
		"the member loses its session":      {member, []string{program}, contends, "", 0, 5 * time.Second},
		"the member forgets the address":    {member, []string{program}, unaware, "s3", 0, 5 * time.Second},
		"a virtual MAC has left the member": {virtual, []string{program, contends}, contends, "s3", 0, 5 * time.Second},
		"a virtual MAC has come to it":      {virtual, []string{contends, program}, contends, "s3", 0, quick},
	} {
		synctest.Test(t, func(t *testing.T) {
			wire, keys := &strangerWire{Claimed: make(chan announcer.Claim, 1)}, &changingKeys{}
			cfg := &config.VIP{Prefix: netip.MustParsePrefix("10.0.1.0/32"), HostCheck: config.HostCheck{Interval: tt.hostCheck / 4, Misses: 4}}
			on := &segment{link: link.New(&net.Interface{}, wire), locks: keys, config: func() *config.VIP { return cfg }}
			var waiting sync.WaitGroup
			waiting.Go(func() { new(strangers).await(t.Context(), on, tt.mac) })
			for _, fields := range tt.answering {
				keys.set(fields, "s3")
				time.Sleep(time.Second - time.Millisecond) // until just before a probe
			}
			began := time.Now()
			wire.first.Store(1)
			keys.set(tt.silent, tt.session)
			waiting.Wait()
			assert.Equal(t, tt.want, time.Since(began).Round(strangerRetry), name)
		})
	}
}

func TestWhoAsksAStranger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		assert.True(t, newFakeVIP(nil).vip.lock().AsksStrangers)
		assert.False(t, newFakeVIP(nil, func(e *Env) { e.MaxARPRate = 15 }).vip.lock().AsksStrangers)
		assert.False(t, newFakeVIP(func(c *config.VIP) { c.Unbound = true }).vip.lock().AsksStrangers)
	})
}
