package fitness

import (
	"errors"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/lease/kv"
	"github.com/consul-vip/consul-vip/netif"
)

var errTest = errors.New("failed in a test")

// fakeHost is a Tracker with all that it reads.
type fakeHost struct {
	*Tracker
	cfg     config.VIP
	foreign error
	changes atomic.Int64
}

func newFakeHost(cfg config.VIP) *fakeHost { return newFakeHostWith(cfg, NewAttachWarnings()) }

func newFakeHostWith(cfg config.VIP, w *AttachWarnings) *fakeHost {
	f := &fakeHost{cfg: cfg}
	l := link.New(&net.Interface{Name: "eth0"}, nil)
	l.Update(netif.LinkChanged{Up: true})
	f.Tracker = NewTracker(Inputs{
		Config: func() *config.VIP { return &f.cfg }, Link: l, Log: hclog.NewNullLogger(), Kernel: f,
		HoldsLock: func() bool { return false }, Changed: func() { f.changes.Add(1) }, AttachWarnings: w,
	}, nil)
	return f
}

func (f *fakeHost) Foreign(netip.Addr) error { return f.foreign }

func TestOtherMembersLearnThatTheInterfaceIsMissing(t *testing.T) {
	f := newFakeHost(config.VIP{})
	f.in.Link = link.NewMissing("", netif.ErrNoInterface)
	assert.Equal(t, kv.NoInterface, kv.MeaningOf(f.Standing().Unable).Kind)
	f.in.Link = link.NewMissing("", netif.ErrAmbiguous)
	assert.Zero(t, kv.MeaningOf(f.Standing().Unable))
}

func TestAHostIsUnableUntilItsChecksHaveResults(t *testing.T) {
	f := newFakeHost(config.VIP{Require: []string{"web"}})
	require.ErrorIs(t, f.Standing().Unable, ErrNotChecked)
	f.SetChecks(Checks{})
	require.NoError(t, f.Standing().Unable)
	f.SetChecks(Checks{})
	assert.EqualValues(t, 1, f.changes.Load(), "the same results are no change")
}

func TestAFailingCheckRulesAHostOutOnlyWithRelease(t *testing.T) {
	for release, want := range map[bool]error{false: nil, true: errTest} {
		f := newFakeHost(config.VIP{})
		if release {
			f.cfg.WhenNoneFit = config.NoneFitRelease
		}
		f.SetChecks(Checks{Unfit: errTest})
		assert.Equal(t, errTest, f.Standing().Unfit)
		assert.NoError(t, f.Standing().Unable)
		assert.Equal(t, want, f.Standing().Ineligible())
		assert.Equal(t, want, f.Standing().CannotKeep)
	}
}

func TestAnotherProgramMakesAHostUnableUnlessBindIsFalse(t *testing.T) {
	for _, unbound := range []bool{false, true} {
		f := newFakeHost(config.VIP{Unbound: unbound})
		f.foreign = &netif.ForeignError{Interface: "lo"}
		f.RecheckForeign()
		assert.Equal(t, !unbound, f.IsForeign())
		assert.Equal(t, !unbound, kv.MeaningOf(f.Standing().Unable).Kind == kv.OtherProgram)
		f.foreign = nil
		f.RecheckForeign()
		assert.NoError(t, f.Standing().Unable)
	}
}

func TestBackOffDoublesUntilAMinuteOfService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeHost(config.VIP{})
		defer f.Close()
		for _, seconds := range []time.Duration{1, 2, 4, 8, 16, 32, 60, 60} {
			f.Served(time.Minute - 1)
			require.Equal(t, seconds*time.Second, f.BackOff(errTest))
			synctest.Sleep(f.BackOffLeft() - 1)
			require.ErrorIs(t, f.Standing().Unable, errTest)
			synctest.Sleep(1)
			require.NoError(t, f.Standing().Unable)
		}
		f.Served(time.Minute)
		assert.Equal(t, time.Second, f.BackOff(errTest))
	})
}
