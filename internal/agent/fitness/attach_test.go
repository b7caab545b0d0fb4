package fitness

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// unboundGroup returns the Trackers of a group whose addresses have bind = false.
func unboundGroup(size int) (group []*fakeHost) {
	w := NewAttachWarnings()
	for i := range size {
		prefix := netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)}), 32)
		group = append(group, newFakeHostWith(config.VIP{Prefix: prefix, Unbound: true, Group: "web"}, w))
	}
	return group
}

func (f *fakeHost) warningKind() kv.Kind { return kv.MeaningOf(f.Standing().Warning).Kind }

func (f *fakeHost) overdue() bool { return kv.MeaningOf(f.Standing().HookError).Kind == kv.Unattached }

// failFor lets the hooks of some addresses fail once a second.
func failFor(d time.Duration, addresses ...*fakeHost) {
	for range d / time.Second {
		time.Sleep(time.Second)
		for _, f := range addresses {
			f.Tried(errTest)
		}
	}
}

// failTurn runs a hold in which the hooks of a group fail until the host gives up, and returns how long that took.
func failTurn(group ...*fakeHost) time.Duration {
	began := time.Now()
	for _, f := range group {
		defer f.Holds(false)()
	}
	for group[0].Standing().Warning == nil && time.Since(began) < time.Hour {
		failFor(time.Second, group...)
	}
	return time.Since(began)
}

func TestWhenAHolderGivesUp(t *testing.T) {
	const succeeds = -1
	for name, tt := range map[string]struct {
		runs    []time.Duration // the seconds from the beginning of the hold to each failure; only the last one may end the turn
		inPlace bool
		givesUp bool
	}{
		"the hook fails at once":          {runs: []time.Duration{0, 1, 3, 7, 15}, givesUp: true},
		"it runs into a timeout of 30 s":  {runs: []time.Duration{30, 61, 93}, givesUp: true},
		"the failures are too close":      {runs: []time.Duration{0, 1, 2, 3, 4, 5, 14}},
		"it runs again after a success":   {runs: []time.Duration{succeeds, 100, 101, 103, 107, 115}, givesUp: true},
		"the address is in place already": {runs: []time.Duration{0, 1, 3, 7, 15, 31, 600}, inPlace: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := unboundGroup(1)[0]
				defer f.Holds(tt.inPlace)()
				began := time.Now()
				for _, at := range tt.runs {
					require.NoError(t, f.Standing().Warning, "before the run at %d s", at)
					if at == succeeds {
						f.Tried(nil)
						continue
					}
					time.Sleep(at*time.Second - time.Since(began))
					f.Tried(errTest)
				}
				assert.ErrorIs(t, f.Standing().HookError, errTest)
				assert.Equal(t, tt.givesUp, f.warningKind() == kv.Unattached)
				assert.Equal(t, tt.givesUp, f.overdue())
			})
		})
	}
}

func TestTurnsAreLongAfterTenInARow(t *testing.T) {
	for name, reset := range map[string]func(*fakeHost){
		"a success": func(f *fakeHost) { defer f.Holds(false)(); f.Tried(nil) },
		"an hour":   func(*fakeHost) { synctest.Sleep(time.Hour) },
	} {
		t.Run("until "+name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				group := unboundGroup(2)
				for range 10 {
					require.Equal(t, 15*time.Second, failTurn(group...))
				}
				assert.Equal(t, 5*time.Minute, failTurn(group...))

				end := group[0].Holds(false)
				failFor(15*time.Second, group[0])
				assert.True(t, group[0].overdue(), "the commands would wait for a long turn")
				end()
				assert.Equal(t, 5*time.Minute, failTurn(group...))

				reset(group[0])
				assert.Equal(t, 15*time.Second, failTurn(group...))
			})
		})
	}
}

func TestAHostThatGaveUpRanksLastForAnHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		group := unboundGroup(2)
		f := group[0]
		failTurn(f)
		want := kv.Meaning{Kind: kv.UnattachedEarlier, GaveUp: time.Now().Unix()}
		assert.Equal(t, want, kv.MeaningOf(group[1].Standing().Warning), "the group shares the warning")

		end := f.Holds(false)
		assert.NoError(t, f.Standing().Warning, "the lock would leave before the hook has run")
		failFor(5*time.Second, f)
		end()
		synctest.Sleep(time.Hour - 6*time.Second)
		assert.Equal(t, want, kv.MeaningOf(f.Standing().Warning), "a turn that was cut short changes nothing")

		<-f.in.AttachWarnings.Changed()
		synctest.Sleep(time.Second)
		assert.NoError(t, f.Standing().Warning)
		assert.Len(t, f.in.AttachWarnings.Changed(), 1, "the agent must publish the change")
	})
}

func TestAGroupStaysUnlessEachAddressFails(t *testing.T) {
	for name, other := range map[string]func(*fakeHost){
		"is attached":    func(f *fakeHost) { f.Tried(nil) },
		"is still tried": func(*fakeHost) {},
	} {
		t.Run("the other address "+name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				group := unboundGroup(2)
				defer group[0].Holds(false)()
				defer group[1].Holds(false)()
				for range 60 {
					failFor(time.Second, group[0])
					other(group[1]) // a success is reported again while another hook is retried
				}
				assert.NoError(t, group[0].Standing().Warning)
				assert.True(t, group[0].overdue(), "the commands would wait for ever")
			})
		})
	}
}

// A provider may attach one address at a time, and refuse the others meanwhile.
func TestProgressOfAGroupKeepsTheCommandsWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		group := unboundGroup(2)
		defer group[0].Holds(false)()
		defer group[1].Holds(false)()
		failFor(20*time.Second, group[1])
		require.True(t, group[1].overdue())
		group[0].Tried(nil)
		assert.False(t, group[1].overdue())
		assert.Len(t, group[0].in.AttachWarnings.Changed(), 1, "the agent must publish the change")
	})
}

func TestAWarningFollowsItsAddressThroughReloads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := unboundGroup(1)[0]
		failTurn(f)
		f.cfg.Group = "renamed"
		f.Regroup()
		assert.Equal(t, kv.UnattachedEarlier, f.warningKind())

		bound := newFakeHostWith(config.VIP{Group: "renamed"}, f.in.AttachWarnings)
		f.Close()
		assert.NoError(t, bound.Standing().Warning, "the group has no hook that attaches any more")
		bound.Close()
		assert.Empty(t, f.in.AttachWarnings.units)
	})
}

// Clients cannot reach a busy service if its address is not attached.
func TestABusyHostGivesUpAnAddressThatItCannotAttach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := unboundGroup(1)[0]
		f.Arrived(kv.Record{}, true)
		f.SetChecks(Checks{Warning: errTest})
		defer f.Holds(false)()
		require.True(t, f.Standing().Busy)
		failFor(15*time.Second, f)
		assert.False(t, f.Standing().Busy)
	})
}
