package vip

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// A new process only extends. Whatever else it finds ends the hold, and it binds nothing.
func TestAdopt(t *testing.T) {
	for name, test := range map[string]struct {
		change             func(*fakeVIP)
		continued, adopted bool
	}{
		"it is bound":                  {func(*fakeVIP) {}, true, true},
		"the takeover was not over":    {func(*fakeVIP) {}, false, false},
		"another program removed it":   {(*fakeVIP).remove, true, false},
		"the machine slept meanwhile":  {func(f *fakeVIP) { f.asleep.Add(int64(4 * time.Second)) }, true, false},
		"the hold deadline has passed": {func(f *fakeVIP) { f.deadline.Store(int64(f.Now())) }, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeVIP(nil)
				address, err := f.Bind(7, f.vip.Config().Prefix, 3*time.Second)
				assert.NoError(t, err)
				f.vip.Inherit(nil, func(netip.Addr) bool { return false }, &Leftover{Address: address, Until: f.Now() + 3*time.Second, Now: f.Now})
				test.change(f)
				held := &tenure{hold: f}
				o := f.vip.adopt(t.Context(), held, test.continued)
				assert.Equal(t, test.adopted, held.adopted)
				assert.Equal(t, test.adopted, !o.done())
				if test.adopted {
					assert.Equal(t, []string{"bind"}, f.recorded()[:1])
					assert.NotContains(t, f.recorded(), "unbind")
				} else {
					assert.Equal(t, "unbind", f.recorded()[len(f.recorded())-1])
				}
				assert.NotContains(t, f.recorded()[1:], "bind")
			})
		})
	}
}

// The released hooks run for an address that a restart ends, unless its lock arrived too late for a bind.
func TestHooksOfALockThatIsNotAdopted(t *testing.T) {
	for recorded, hooks := range map[leasestate.RecordState]int{leasestate.RecordHeld: 1, leasestate.RecordHandover: 0} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeVIP(nil)
			record := leasestate.Record{State: recorded, Node: f.vip.env.locks.Node()}
			f.keys = &leasestate.State{Locks: map[string]leasestate.Lock{f.vip.state.vip: {Session: "s", Record: record}}}
			f.vip.Inherit(nil, func(netip.Addr) bool { return true }, nil)
			assert.True(t, f.vip.adopt(t.Context(), &tenure{hold: f}, false).done())
			assert.Len(t, f.hooks.Texts(), hooks, recorded)
		})
	}
}
