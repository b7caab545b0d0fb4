package reset

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"golang.org/x/time/rate"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
	"github.com/consul-vip/consul-vip/lease/kv"
	"github.com/consul-vip/consul-vip/netif"
)

// fakeConnections records the steps of a reset.
type fakeConnections struct {
	mu    sync.Mutex // guards calls
	calls []string

	conns      []Conn
	destroyErr error
	takes      time.Duration            // each prompt
	prompted   map[netip.Addr]time.Time // when each peer was prompted first, if the map is not nil
}

var wholeReset = []string{"list", "prompt", "destroy", "prompt"}

func (c *fakeConnections) List(context.Context, netip.Addr) ([]Conn, error) {
	c.record("list")
	return c.conns, nil
}

func (c *fakeConnections) Prompt(ctx context.Context, conns []Conn) error {
	c.record("prompt")
	for _, conn := range conns {
		if peer := conn.Peer.Addr(); c.prompted != nil && c.prompted[peer].IsZero() {
			c.prompted[peer] = time.Now()
		}
	}
	select {
	case <-time.After(c.takes):
	case <-ctx.Done():
	}
	return ctx.Err()
}

func (c *fakeConnections) Destroy(context.Context, []Conn) error {
	c.record("destroy")
	return c.destroyErr
}

func (c *fakeConnections) PromptClients(context.Context, netip.Addr) (int, error) {
	return 0, nil
}

func (c *fakeConnections) record(call string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls = append(c.calls, call)
}

func (c *fakeConnections) recorded() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.calls)
}

// fakeVIP is a Scheduler with all that it reads.
type fakeVIP struct {
	*Scheduler
	fixture.Wire
	keys       *kv.State
	foreignErr error
	log        bytes.Buffer
}

func (f *fakeVIP) State() (*kv.State, <-chan struct{}) { return f.keys, nil }
func (f *fakeVIP) Node() string                        { return "h1" }
func (f *fakeVIP) Foreign(netip.Addr) error            { return f.foreignErr }

var (
	errTest  = errors.New("failed in a test")
	heldByH2 = kv.Record{State: kv.RecordHeld, Node: "h2"}
)

// resetting runs a test with an address that has reset_connections and one connection.
func resetting(t *testing.T, name string, test func(*testing.T, *fakeVIP, *fakeConnections)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := &fakeVIP{Claimed: make(chan announcer.Claim, 1)}
			c := &fakeConnections{conns: make([]Conn, 1)}
			cfg := &config.VIP{Prefix: netip.MustParsePrefix("10.77.0.100/32"), ResetConnections: true}
			l := link.New(&net.Interface{Name: "eth0"}, &f.Wire)
			l.Update(netif.LinkChanged{Up: true})
			f.Scheduler = NewScheduler(Inputs{
				Config: func() *config.VIP { return cfg }, Link: l, Log: hclog.New(&hclog.LoggerOptions{Output: &f.log}),
				Locks: f, Kernel: f, Hooks: new(fixture.Hooks), Connections: c, Pace: rate.NewLimiter(1, 1),
			})
			defer f.Stop()
			test(t, f, c)
		})
	})
}

// release does what an owner does around its unbind.
func (f *fakeVIP) release() {
	start := f.Prepare()
	start(false)
	synctest.Wait()
}

// announcedElsewhere lets another host announce the address, and a minute pass.
func (f *fakeVIP) announcedElsewhere() {
	f.Claimed <- announcer.Claim{Received: time.Now()}
	time.Sleep(time.Minute)
}

func TestReset(t *testing.T) {
	resetting(t, "waits for the announcement", func(t *testing.T, f *fakeVIP, c *fakeConnections) {
		f.release()
		time.Sleep(time.Hour)
		assert.Equal(t, []string{"list"}, c.recorded())
		f.announcedElsewhere()
		assert.Equal(t, wholeReset, c.recorded())
	})
	resetting(t, "or for the record", func(t *testing.T, f *fakeVIP, c *fakeConnections) {
		f.keys = &kv.State{Locks: map[string]kv.Lock{"10.77.0.100": {Record: heldByH2}}}
		f.release()
		time.Sleep(time.Minute)
		assert.Equal(t, wholeReset, c.recorded())
	})
	resetting(t, "prompts again when the link is back", func(t *testing.T, f *fakeVIP, c *fakeConnections) {
		f.release()
		f.in.Link.Update(netif.LinkChanged{Removed: true})
		f.announcedElsewhere()
		assert.Equal(t, wholeReset[:3], c.recorded())
		f.announcedElsewhere()
		assert.Equal(t, wholeReset, c.recorded())
	})
	resetting(t, "prompts where the kernel cannot destroy", func(t *testing.T, f *fakeVIP, c *fakeConnections) {
		c.destroyErr = errTest
		f.release()
		f.announcedElsewhere()
		f.Stop()
		assert.Equal(t, wholeReset, c.recorded())
		assert.Contains(t, f.log.String(), "could not reset all connections")
	})
}

// The kernel asks for the MAC of each idle neighbor that is prompted.
func TestResetWithinMaxARPRate(t *testing.T) {
	for arpRate, perSecond := range map[int]int{0: 40, 15: 1, 100: 6} {
		resetting(t, strconv.Itoa(arpRate), func(t *testing.T, f *fakeVIP, c *fakeConnections) {
			f.in.Link.SetIdentity(netif.Identity{Addrs: fixture.Prefixes("10.0.0.11/24")})
			f.in.MaxARPRate = arpRate
			c.conns = nil
			c.prompted = map[netip.Addr]time.Time{}
			for i := range byte(80) { // two connections of each peer
				for _, peer := range [][4]byte{{10, 0, 0, 100 + i%40}, {192, 0, 2, i % 40}} {
					c.conns = append(c.conns, Conn{Peer: netip.AddrPortFrom(netip.AddrFrom4(peer), uint16(i))})
				}
			}
			f.release()
			began := time.Now()
			f.announcedElsewhere()
			f.Stop()
			neighbors := map[time.Duration]int{}
			for peer, at := range c.prompted {
				if peer.IsPrivate() {
					neighbors[at.Sub(began).Truncate(time.Second)]++
				} else {
					assert.Equal(t, began, at, "a peer behind the gateway need not wait")
				}
			}
			assert.Len(t, c.prompted, 80)
			assert.Equal(t, perSecond, slices.Max(slices.Collect(maps.Values(neighbors))))
		})
	}
}

// Under the cap, the new owner may write its record long before it may announce the address.
func TestResetBeforeTheAnnouncement(t *testing.T) {
	resetting(t, "is repeated once", func(t *testing.T, f *fakeVIP, c *fakeConnections) {
		f.in.MaxARPRate = config.MinARPRate
		f.keys = &kv.State{Locks: map[string]kv.Lock{"10.77.0.100": {Record: heldByH2}}}
		f.release()
		time.Sleep(time.Minute)
		assert.Equal(t, wholeReset, c.recorded(), "the announcement may have been missed")
		f.announcedElsewhere()
		assert.Equal(t, slices.Concat(wholeReset, wholeReset[1:]), c.recorded())
	})
}

func TestNoReset(t *testing.T) {
	resetting(t, "if another program has bound the address", func(t *testing.T, f *fakeVIP, c *fakeConnections) {
		f.release()
		f.foreignErr = netif.ErrForeign
		f.announcedElsewhere()
		assert.Equal(t, []string{"list"}, c.recorded())
	})
}

func TestResetDelaysAStop(t *testing.T) {
	for name, test := range map[string]struct {
		conns         int
		successor     bool
		handover      time.Duration // from the stop to the unbind
		prompt, total time.Duration
	}{
		"no connections":           {successor: true},
		"no successor":             {conns: 1, total: successorTimeout},
		"a successor":              {conns: 1, successor: true, total: promptAgain},
		"too many connections":     {conns: 1, successor: true, prompt: time.Hour, total: resetTimeout},
		"a slow handover":          {conns: 1, handover: 2 * time.Second, total: resetTimeout},
		"a handover without slack": {conns: 1, handover: 3 * time.Second, total: 3 * time.Second},
	} {
		resetting(t, name, func(t *testing.T, f *fakeVIP, c *fakeConnections) {
			c.conns, c.takes = c.conns[:test.conns], test.prompt
			ctx, stop := context.WithCancel(t.Context())
			finish, began := f.DrainAtEnd(ctx), time.Now()
			stop()
			time.Sleep(test.handover)
			f.release()
			if test.successor {
				f.Claimed <- announcer.Claim{}
			}
			finish()
			assert.Equal(t, test.total, time.Since(began))
		})
	}
}

func TestBoundElsewhere(t *testing.T) {
	for name, test := range map[string]struct {
		record kv.Record
		want   bool
	}{
		"held by another":   {heldByH2, true},
		"held by this node": {kv.Record{State: kv.RecordHeld, Node: "h1"}, false},
		"not bound yet":     {kv.Record{State: kv.RecordHeld, Node: "h2", Before: []kv.Before{{Node: "h1"}}}, false},
		"transferred":       {kv.Record{State: kv.RecordHandover, Node: "h2"}, false},
		"released":          {kv.Record{State: kv.RecordReleased, Node: "h2"}, false},
	} {
		assert.Equal(t, test.want, boundElsewhere(test.record, "h1"), name)
	}
}
