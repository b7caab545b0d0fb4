package lease

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// unfit is the lock of an agent whose service is dead.
func unfit(release bool) testLock {
	lock := ours
	lock.Unfit, lock.UnfitIneligible = errors.New("traefik: status 500"), release
	return lock
}

func settle() { synctest.Sleep(time.Minute) }

func TestUnfitOwnerTransfers(t *testing.T) {
	for _, release := range []bool{false, true} {
		pair(t, ours, func(b, o *instance, h, next *holdCall, _ *Hold) {
			began := time.Now()
			b.contenders[vip].Set(unfit(release).Terms)
			next.acquired()
			assert.Less(t, time.Since(began), 100*time.Millisecond)
			assert.ErrorContains(t, h.ends(Transferred), kv.ErrUnfit.Error())

			// It takes nothing back, whatever its priority, until it is fit.
			better := unfit(release)
			better.Priority, better.PreemptDelay = 1, time.Second
			h = b.holdLock(better)
			settle()
			assert.Empty(t, h.held)
			b.contenders[vip].Set(ours.Terms)
			settle()
			assert.Empty(t, h.held, "the owner is fit, and stays")
			o.contenders[vip].Set(unfit(release).Terms)
			h.acquired()
			next.ends(Transferred)
			h.stops("done")
		})
	}
}

// If no member is fit, the owner goes on serving. It hands over to the first member that becomes fit.
func TestNobodyIsFit(t *testing.T) {
	pair(t, ours, func(b, o *instance, h, next *holdCall, _ *Hold) {
		o.contenders[vip].Set(unfit(false).Terms)
		settle()
		b.contenders[vip].Set(unfit(false).Terms)
		settle()
		require.Empty(t, h.lost)
		o.contenders[vip].Set(ours.Terms)
		next.acquired()
		h.ends(Transferred)
		next.stops("done")
	})
}

// The service returns on all hosts at once, and the other member is the first to say so. The owner is fit too, so the address stays.
func TestARecoveredOwnerStaysBeforeItsMemberKeySaysSo(t *testing.T) {
	pair(t, ours, func(b, o *instance, h, next *holdCall, _ *Hold) {
		o.contenders[vip].Set(unfit(false).Terms)
		settle()
		b.contenders[vip].Set(unfit(false).Terms)
		settle()
		b.consul.On(func(_ http.ResponseWriter, r *http.Request) bool {
			if strings.Contains(body(r), "p/.members/h1") {
				time.Sleep(time.Second)
			}
			return false
		})
		b.contenders[vip].Set(ours.Terms)
		o.contenders[vip].Set(ours.Terms)
		synctest.Sleep(time.Second / 2)
		v, _ := b.process.latest.Get()
		require.True(t, v.Members["h1"].IsUnfit(vip) && !v.Members["h2"].IsUnfit(vip), "the keys show only the other member as fit")
		settle()
		require.Empty(t, h.lost, "the owner has handed over")
		b.consul.On(nil)
		h.stops("done")
		next.acquired()
	})
}

// If there is no owner and no fit member, the unfit members contend for the lock.
func TestNobodyIsFitAtAStart(t *testing.T) {
	overtaken(t, unfit(false), func(_ *instance, _, next *holdCall) { next.acquired() })
}

func TestNobodyIsFitAndNobodyMayHaveIt(t *testing.T) {
	pair(t, ours, func(b, o *instance, h, next *holdCall, _ *Hold) {
		o.contenders[vip].Set(unfit(true).Terms)
		settle()
		b.contenders[vip].Set(unfit(true).Terms)
		assert.ErrorContains(t, h.ends(Released), kv.ErrUnfit.Error())
		h = b.holdLock(unfit(true))
		settle()
		require.Empty(t, h.held)
		require.Empty(t, next.held)
		began := time.Now()
		b.contenders[vip].Set(ours.Terms)
		h.acquired()
		assert.Less(t, time.Since(began), time.Second)
		h.stops("done")
	})
}

// The reason is a program's output, and may have bytes that do not survive the round trip through Consul.
func TestUnprintableReason(t *testing.T) {
	for _, reason := range []string{"db\tdown", "d\xc3"} {
		pair(t, ours, func(b, o *instance, h, next *holdCall, _ *Hold) {
			broken := ours
			broken.Unfit = errors.New(reason)
			o.contenders[vip].Set(broken.Terms)
			settle()
			b.contenders[vip].Set(broken.Terms)
			settle()
			o.contenders[vip].Set(ours.Terms)
			next.acquired()
			h.ends(Transferred)
			next.stops("done")
		})
	}
}

func TestADrainedOwnerWaitsForAFitMember(t *testing.T) {
	pair(t, ours, func(b, o *instance, h, next *holdCall, _ *Hold) {
		o.contenders[vip].Set(unfit(false).Terms)
		settle()
		b.drain("h1")
		settle()
		require.Empty(t, h.lost)
		o.contenders[vip].Set(ours.Terms)
		next.acquired()
		assert.ErrorIs(t, h.ends(Transferred), kv.ErrDrained)
	})
}
