package lease

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/lease/state"
)

// unfit is the lock of an agent whose service is dead.
func unfit(release bool) Lock {
	lock := ours
	lock.Unfit, lock.UnfitIneligible = errors.New("traefik: status 500"), release
	return lock
}

func settle() { sleep(time.Minute) }

func TestUnfitOwnerTransfers(t *testing.T) {
	for _, release := range []bool{false, true} {
		pair(t, ours, func(b, o *instance, h, next *holdCall, _ *Held) {
			began := time.Now()
			b.contenders[vip].Set(unfit(release))
			next.acquired()
			assert.Less(t, time.Since(began), 100*time.Millisecond)
			assert.ErrorContains(t, h.ends(Transferred), state.ErrUnfit.Error())

			// It takes nothing back, whatever its priority, until it is fit.
			better := unfit(release)
			better.Priority, better.PreemptDelay = 1, time.Second
			h = b.holdLock(better)
			settle()
			assert.Empty(t, h.held)
			b.contenders[vip].Set(ours)
			settle()
			assert.Empty(t, h.held, "the owner is fit, and stays")
			o.contenders[vip].Set(unfit(release))
			h.acquired()
			next.ends(Transferred)
			h.stops("done")
		})
	}
}

// If no member is fit, the owner goes on serving. It hands over to the first member that becomes fit.
func TestNobodyIsFit(t *testing.T) {
	pair(t, ours, func(b, o *instance, h, next *holdCall, _ *Held) {
		o.contenders[vip].Set(unfit(false))
		settle()
		b.contenders[vip].Set(unfit(false))
		settle()
		require.Empty(t, h.lost)
		o.contenders[vip].Set(ours)
		next.acquired()
		h.ends(Transferred)
		next.stops("done")
	})
}

// If there is no owner and no fit member, the unfit members contend for the lock.
func TestNobodyIsFitAtAStart(t *testing.T) {
	overtaken(t, unfit(false), func(_ *instance, _, next *holdCall) { next.acquired() })
}

func TestNobodyIsFitAndNobodyMayHaveIt(t *testing.T) {
	pair(t, ours, func(b, o *instance, h, next *holdCall, _ *Held) {
		o.contenders[vip].Set(unfit(true))
		settle()
		b.contenders[vip].Set(unfit(true))
		assert.ErrorContains(t, h.ends(Released), state.ErrUnfit.Error())
		h = b.holdLock(unfit(true))
		settle()
		require.Empty(t, h.held)
		require.Empty(t, next.held)
		began := time.Now()
		b.contenders[vip].Set(ours)
		h.acquired()
		assert.Less(t, time.Since(began), time.Second)
		h.stops("done")
	})
}

// The reason is a program's output, and may have bytes that do not survive the round trip through Consul.
func TestUnprintableReason(t *testing.T) {
	for _, reason := range []string{"db\tdown", "d\xc3"} {
		pair(t, ours, func(b, o *instance, h, next *holdCall, _ *Held) {
			broken := ours
			broken.Unfit = errors.New(reason)
			o.contenders[vip].Set(broken)
			settle()
			b.contenders[vip].Set(broken)
			settle()
			o.contenders[vip].Set(ours)
			next.acquired()
			h.ends(Transferred)
			next.stops("done")
		})
	}
}

func TestADrainedOwnerWaitsForAFitMember(t *testing.T) {
	pair(t, ours, func(b, o *instance, h, next *holdCall, _ *Held) {
		o.contenders[vip].Set(unfit(false))
		settle()
		b.drain("h1")
		settle()
		require.Empty(t, h.lost)
		o.contenders[vip].Set(ours)
		next.acquired()
		assert.ErrorIs(t, h.ends(Transferred), state.ErrDrained)
	})
}
