package deploy

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/nomad/api"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/cli/job"
	"github.com/consul-vip/consul-vip/internal/lib/clock"
	"github.com/consul-vip/consul-vip/lease/kv"
)

const goesBackFirst = "An earlier update is unfinished, so the job first goes back to version 0."

// abandon begins an update, as a run does that is then killed.
func abandon(t *testing.T, m *model, text string) {
	u, _ := m.update(text)
	before, err := u.survey(t.Context())
	require.NoError(t, err)
	_, err = u.begin(t.Context(), before)
	require.NoError(t, err)
	time.Sleep(10 * time.Second)
}

// reverseOrder makes Nomad choose another host next.
func (m *model) reverseOrder() {
	m.locked(func() {
		m.order = slices.Clone(m.order)
		slices.Reverse(m.order)
	})
}

// mostUnfit returns a function that tells how many hosts have been without a fit agent at one time since this call.
func mostUnfit(t *testing.T, m *model) func() int {
	most := 0
	go func() {
		for clock.Sleep(t.Context(), 100*time.Millisecond) {
			m.locked(func() {
				most = max(most, len(slices.DeleteFunc(slices.Clone(hosts), func(h string) bool { return m.isFit(m.agentOn(h)) })))
			})
		}
	}()
	return func() (n int) {
		m.locked(func() { n = most })
		return n
	}
}

func TestGoodUnfinishedUpdateIsResumed(t *testing.T) {
	for _, primary := range []string{"", "h1", "h3"} {
		t.Run("primary "+primary, func(t *testing.T) {
			inEachRelease(t, func(t *testing.T, m *model) {
				m.makePrimary(primary)
				abandon(t, m, "better")
				u, out := m.update("better")
				require.NoError(t, u.Run(t.Context()))
				assert.NotContains(t, out.String(), "unfinished")
				assert.Equal(t, everywhere("better"), m.running())
				m.locked(func() { assert.EqualValues(t, 2*len(hosts), m.placed, "allocations in all") })
			})
		})
	}
}

// The update may have added an address that visitors use by now, or have repaired one.
func TestHarmlessUnfinishedUpdateIsNotTakenBack(t *testing.T) {
	inEachRelease(t, func(t *testing.T, m *model) {
		abandon(t, m, "other")
		u, out := m.update("better")
		require.NoError(t, u.Run(t.Context()))
		assert.NotContains(t, out.String(), "back")
		assert.Equal(t, everywhere("better"), m.running())
	})
}

func TestRevertSkipsAHarmlessUnfinishedUpdate(t *testing.T) {
	inEachRelease(t, func(t *testing.T, m *model) {
		abandon(t, m, "other")
		m.reverseOrder()
		u, _ := m.update(unfit)
		require.ErrorContains(t, u.Run(t.Context()), "the job is reverted")
		assert.Equal(t, everywhere("good"), m.running())
		assert.Equal(t, []string{"h3"}, m.reached(unfit))
	})
}

func TestUpdateThatHasReachedOnlyReplicasIsResumed(t *testing.T) {
	inLatestRelease(t, func(t *testing.T, m *model) {
		m.makePrimary("h3")
		abandon(t, m, "better")
		m.locked(func() { m.place("h2") })
		u, out := m.update("better")
		require.NoError(t, u.Run(t.Context()))
		assert.NotContains(t, out.String(), "back")
	})
}

func TestHarmfulUnfinishedUpdateIsTakenBack(t *testing.T) {
	for _, first := range []string{unfit, unready} {
		t.Run(first, func(t *testing.T) {
			inEachRelease(t, func(t *testing.T, m *model) {
				abandon(t, m, first)
				u, out := m.update("better")
				require.NoError(t, u.Run(t.Context()))
				assert.Contains(t, out.String(), goesBackFirst+"\nh1 is back\n")
				assert.Equal(t, everywhere("better"), m.running())
			})
		})
	}
}

func TestReplicaThatIsTakenBackDelaysOnlyOneVerdict(t *testing.T) {
	inLatestRelease(t, func(t *testing.T, m *model) {
		m.makePrimary("h3")
		abandon(t, m, unready)
		u, _ := m.update("better")
		took, err := timed(t, u)
		require.NoError(t, err)
		assert.Less(t, took, 2*limitsFor(u.Config).verdict)
	})
}

func TestForceTakesNothingBack(t *testing.T) {
	inLatestRelease(t, func(t *testing.T, m *model) {
		abandon(t, m, unfit)
		u, out := m.update("better")
		u.Force = true
		require.NoError(t, u.Run(t.Context()))
		assert.NotContains(t, out.String(), "back")
	})
}

func TestAbandonedUpdateGetsNoCreditForItsHarm(t *testing.T) {
	for _, primary := range []string{"", "h1"} {
		t.Run("primary "+primary, func(t *testing.T) {
			inEachRelease(t, func(t *testing.T, m *model) {
				m.makePrimary(primary)
				abandon(t, m, unfit)
				u, _ := m.update(unfit)
				require.ErrorContains(t, u.Run(t.Context()), "the job is reverted, because h1 can no longer serve")
				assert.Equal(t, everywhere("good"), m.running())
				assert.Equal(t, []string{"h1"}, m.reached(unfit))
			})
		})
	}
}

// The second run comes during the first one's trial, or during its revert, when the check of the restored host still rises. Nomad
// then chooses the same host, or another one for a later commit with the same mistake.
func TestTwoRunsWithOneMistakeBreakOneHostAtATime(t *testing.T) {
	const good, bad = "good " + slow, unfit + " " + slow
	for _, name := range []string{"before 1.11", "from 2.0.7"} {
		for _, apart := range []time.Duration{time.Second, 5 * time.Second, 30 * time.Second, 45 * time.Second} {
			for _, another := range []bool{false, true} {
				synctest.Test(t, func(t *testing.T) {
					m := newModelOf(t, releases[name], good)
					most := mostUnfit(t, m)
					var first sync.WaitGroup
					first.Go(func() {
						u, _ := m.update(bad)
						assert.Error(t, u.Run(t.Context()))
					})
					time.Sleep(apart)
					if another {
						m.reverseOrder()
					}
					u, out := m.update(pick(another, "later "+bad, bad))
					assert.Error(t, u.Run(t.Context()))
					first.Wait()
					assert.Equal(t, 1, most(), "unfit hosts with Nomad %s, %v apart:\n%s", name, apart, out)
					assert.Equal(t, everywhere(good), m.running())
				})
			}
		}
	}
}

// From 1.11 on Nomad finishes such an update, and marks it as stable.
func TestBadUpdateThatHasRunOnIsNoFallback(t *testing.T) {
	for _, next := range []string{unfit, unready} {
		synctest.Test(t, func(t *testing.T) {
			m := newModel(t, releases["from 2.0.7"])
			abandon(t, m, unfit)
			time.Sleep(3 * time.Minute)
			require.Equal(t, everywhere(unfit), m.running())
			u, _ := m.update(next)
			require.ErrorContains(t, u.Run(t.Context()), "the job is reverted")
			assert.Equal(t, everywhere("good"), m.running())
		})
	}
}

// To take it back would remove the addresses that it has served since.
func TestUpdateThatHasReachedAllHostsIsNotTakenBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(t, releases["from 2.0.7"])
		abandon(t, m, unfit)
		time.Sleep(3 * time.Minute)
		u, out := m.update("repaired")
		require.NoError(t, u.Run(t.Context()))
		assert.NotContains(t, out.String(), "back")
	})
}

// unreadable is a Consul that stops answering once the job has a certain version.
type unreadable struct {
	*model
	version uint64
}

func (c unreadable) Keys(ctx context.Context) (*kv.State, error) {
	if job := c.current(); *job.Version == c.version {
		return nil, errors.New("no leader")
	}
	return c.model.Keys(ctx)
}

func TestUpdateDoesNotBeginBlindAfterATakeBack(t *testing.T) {
	inLatestRelease(t, func(t *testing.T, m *model) {
		abandon(t, m, unready)
		u, _ := m.update(unfit)
		u.Consul = unreadable{m, 2} // after the first job and the held copy
		assert.Regexp(t, `taken back, but this one has not begun:\n- Consul cannot be read`, u.Run(t.Context()))
		assert.Empty(t, m.reached(unfit))
	})
}

func TestRunThatHasWaitedSeesThatTheOtherHasEnded(t *testing.T) {
	inLatestRelease(t, func(t *testing.T, m *model) {
		abandon(t, m, "other")
		m.locked(func() { m.place("h2") }) // for whose agent the next run waits
		time.AfterFunc(time.Second, func() { m.locked(func() { m.register(printed("other")) }) })
		u, out := m.update("better")
		require.NoError(t, u.Run(t.Context()), out)
	})
}

// An older version might lack its addresses.
func TestGoodUpdateThatHasRunOnIsKept(t *testing.T) {
	for _, next := range []string{"better", unfit} {
		synctest.Test(t, func(t *testing.T) {
			m := newModel(t, releases["from 2.0.7"])
			abandon(t, m, "better")
			time.Sleep(3 * time.Minute)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			u, _ := m.update(next)
			require.Error(t, u.Run(ctx))
			assert.Equal(t, everywhere("better"), m.running())
		})
	}
}

func TestUnchangedAddresses(t *testing.T) {
	const (
		web      = "check \"web\" { tcp = \"127.0.0.1:80\" }\n"
		required = "vip \"10.0.0.1\" { require = [\"web\"] }\n"
		added    = "check \"db\" { tcp = \"127.0.0.1:5432\" }\nvip \"10.0.0.2\" { require = [\"db\"] }\n"
	)
	jobWith := func(config string) *api.Job {
		j := printed("")
		job.Task(j).Templates[0].EmbeddedTmpl = &config
		return j
	}
	before := jobWith(web + required)
	for after, unchanged := range map[string][]string{
		"# a comment\n" + required + web:               {address},
		web + required + added:                         {address},
		strings.Replace(web, "80", "81", 1) + required: nil,
		web + "vip \"10.0.0.1\" {}\n":                  nil,
		added:                                          nil,
		"invalid":                                      nil,
	} {
		assert.Equal(t, unchanged, slices.Sorted(maps.Keys(unchangedAddresses(before, jobWith(after)))), after)
	}
	withImage := jobWith(web + required)
	job.Task(withImage).Config = map[string]any{"image": "another"}
	assert.Empty(t, unchangedAddresses(before, withImage), "the image may lack a check's program")
}
