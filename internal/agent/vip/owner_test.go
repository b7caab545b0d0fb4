package vip

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/binding"
	"github.com/consul-vip/consul-vip/internal/agent/reset"
	"github.com/consul-vip/consul-vip/internal/lib/latest"
)

// The quiet period lasts from 2 to 4 s after a bind, as docs/internals/protocol.md says.
const (
	quietEnds  = 4 * time.Second
	quietLasts = 2 * time.Second
)

// Another address is bound at any moment, also within the period of this one's bind. The refreshes must pause, and the lifetime
// that a crash would leave must stay within its limits.
func TestQuietPeriod(t *testing.T) {
	const step = 50 * time.Millisecond
	for other := step; other < 2*quietEnds; other += latest.Slot + step {
		t.Run(fmt.Sprint(other), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeVIP(func(c *config.VIP) { c.DeadMan = config.DefaultDeadMan })
				var refreshed []time.Duration
				f.onRefresh = func() { refreshed = append(refreshed, f.Now()-other) }
				f.serve(t, free, func(stop stopper) {
					defer stop(stopped)
					for ; f.Now() < other+2*quietEnds; time.Sleep(step) {
						synctest.Wait()
						if f.Now() == other {
							f.vip.env.binder.Address(otherInterface, netip.Prefix{}, f.Now).Put(binding.BidPermit(time.Hour, always))
						}
						most := config.DefaultDeadMan
						if f.Now() < quietEnds || f.Now() >= other && f.Now() < other+quietEnds {
							most += quietLasts
						}
						f.mu.Lock()
						left := time.Until(f.expires)
						f.mu.Unlock()
						assert.GreaterOrEqual(t, left, config.DefaultDeadMan-binding.RefreshInterval, "at %s", f.Now())
						assert.LessOrEqual(t, left, most, "at %s", f.Now())
					}
				})
				inPeriod := func(at time.Duration) bool { return at > quietEnds-quietLasts && at < quietEnds }
				assert.False(t, slices.ContainsFunc(refreshed, inPeriod), "the refreshes since the other bind: %v", refreshed)
			})
		})
	}
}

// ntpd closes its socket when it finds an address missing.
func TestQuietPeriodFollowsARestoration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		f.serve(t, free, func(stop stopper) {
			time.Sleep(time.Minute + time.Millisecond)
			f.remove()
			synctest.Wait()
			before := len(f.refreshes())
			synctest.Sleep(quietEnds)
			assert.Len(t, f.refreshes()[before:], int((quietEnds-quietLasts)/binding.RefreshInterval))
			stop(stopped)
		})
	})
}

// fakeConnections records the steps of a reset.
type fakeConnections struct {
	recorder
	conns   []reset.Conn
	takes   time.Duration // each prompt
	clients int           // connections of this host to the address
}

var wholeReset = []string{"list", "prompt", "destroy", "prompt"}

func (c *fakeConnections) List(context.Context, netip.Addr) ([]reset.Conn, error) {
	c.record("list")
	return c.conns, nil
}

func (c *fakeConnections) Prompt(ctx context.Context, _ []reset.Conn) error {
	c.record("prompt")
	select {
	case <-time.After(c.takes):
	case <-ctx.Done():
	}
	return ctx.Err()
}

func (c *fakeConnections) Destroy(context.Context, []reset.Conn) error {
	c.record("destroy")
	return nil
}

func (c *fakeConnections) PromptClients(context.Context, netip.Addr) (int, error) {
	if c.clients > 0 {
		c.record("prompt clients")
	}
	return c.clients, nil
}

// resetting runs a test with a VIP that has reset_connections and one connection.
func resetting(t *testing.T, name string, test func(*testing.T, *fakeVIP, *fakeConnections)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c := &fakeConnections{conns: make([]reset.Conn, 1)}
			f := newFakeVIP(func(c *config.VIP) { c.ResetConnections = true }, func(e *Env) { e.Connections = c })
			defer func() { f.vip.resets.Stop() }()
			test(t, f, c)
		})
	})
}

// announcedElsewhere lets another host announce the address, and a minute pass.
func (f *fakeVIP) announcedElsewhere() {
	f.Claimed <- announcer.Claim{MAC: strangerMAC, Received: time.Now()}
	time.Sleep(time.Minute)
}

func TestReset(t *testing.T) {
	resetting(t, "a new owner prompts its own clients three times", func(t *testing.T, f *fakeVIP, c *fakeConnections) {
		c.clients = 1
		f.serve(t, free, func(stop stopper) {
			time.Sleep(3 * time.Second)
			assert.Equal(t, []string{"prompt clients", "prompt clients", "prompt clients"}, c.recorded())
			stopAtOnce(stop)
		})
	})
	resetting(t, "waits for the announcement", func(t *testing.T, f *fakeVIP, c *fakeConnections) {
		f.serve(t, free, stopAtOnce)
		time.Sleep(time.Hour)
		assert.Equal(t, []string{"list"}, c.recorded())
		f.announcedElsewhere()
		assert.Equal(t, wholeReset, c.recorded())
	})
}

func TestNoReset(t *testing.T) {
	resetting(t, "by default", func(t *testing.T, f *fakeVIP, c *fakeConnections) {
		f.reconfigure(func(c *config.VIP) { c.ResetConnections = false })
		f.serve(t, free, stopAtOnce)
		f.announcedElsewhere()
		assert.Empty(t, c.recorded())
	})
	resetting(t, "after a failed unbind", func(t *testing.T, f *fakeVIP, c *fakeConnections) {
		f.unbindErr = errTest
		f.serve(t, free, stopAtOnce)
		f.announcedElsewhere()
		assert.Empty(t, c.recorded())
	})
	resetting(t, "once the address is back", func(t *testing.T, f *fakeVIP, c *fakeConnections) {
		c.takes = 2 * time.Minute
		f.serve(t, free, stopAtOnce)
		f.announcedElsewhere()
		f.serve(t, free, func(stop stopper) {
			time.Sleep(c.takes)
			assert.Equal(t, []string{"list", "prompt"}, c.recorded())
			stop(stopped)
		})
	})
}
