package discovery

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/lease/consul"
)

// fakeAgent is a Consul agent with a watch on it.
type fakeAgent struct {
	mu       sync.Mutex // guards all following fields
	services map[string]consul.LocalService
	critical map[string]consul.FailingCheck
	down     error
	absences int64
	denied   bool // the token may read no service
	asked    int  // for an ID
	listed   int  // the instances of a service
	last     Poll
}

func (a *fakeAgent) LocalServices(context.Context) (map[string]consul.LocalService, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	listed := map[string]consul.LocalService{}
	for id, s := range a.services {
		s.Tags = slices.Clone(s.Tags)
		if !a.denied {
			listed[id] = s
		}
	}
	return listed, a.down
}

func (a *fakeAgent) FailingChecks(context.Context) (map[string]consul.FailingCheck, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if errors.Is(a.down, errDown) {
		a.absences++
	}
	return maps.Clone(a.critical), a.down
}

func (a *fakeAgent) Absences() int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.absences
}

// ServiceInstances gives each instance a check, except the one with the ID "bare".
func (a *fakeAgent) ServiceInstances(_ context.Context, name string) (found []consul.ServiceInstance, _ error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.listed++
	for id, s := range a.services {
		if s.Name == name {
			found = append(found, consul.ServiceInstance{ID: id, Checked: id != "bare"})
		}
	}
	return found, a.down
}

func (a *fakeAgent) Registered(_ context.Context, id string) (bool, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.asked++
	_, registered := a.services[id]
	if registered && a.denied {
		return false, api.StatusError{Code: http.StatusForbidden}
	}
	return registered, a.down
}

// after changes the agent, and returns the health of each instance some time later.
func (a *fakeAgent) after(d time.Duration, change func()) map[string]Health {
	a.mu.Lock()
	change()
	a.mu.Unlock()
	synctest.Sleep(d)
	health := map[string]Health{}
	for _, i := range a.last.Instances {
		health[i.ID] = i.Health
	}
	return health
}

func (a *fakeAgent) register(id string, kind api.ServiceKind, tags ...string) {
	a.services[id] = consul.LocalService{ID: id, Name: id, Kind: kind, Tags: tags}
}

const tag = config.AddressTag + "10.0.0.100"

var (
	none      = map[string]Health{}
	healthy   = map[string]Health{"web": Healthy}
	unhealthy = map[string]Health{"web": Unhealthy}
	errDown   = errors.New("connection refused")
)

func nothing() {}

// watching runs a test with an agent on which web is known to be healthy.
func watching(t *testing.T, test func(t *testing.T, a *fakeAgent)) {
	synctest.Test(t, func(t *testing.T) {
		a := &fakeAgent{services: map[string]consul.LocalService{}, critical: map[string]consul.FailingCheck{}}
		a.register("web", "", "http", tag)
		a.register("web-sidecar-proxy", api.ServiceKindConnectProxy, "http", tag)
		a.register("db", "", "consul-vip")
		go Watch(t.Context(), a, nil, func(p Poll) { a.last = p })
		assert.Equal(t, map[string]Health{"web": Unknown}, a.after(0, nothing), "its checks may not be registered yet")
		assert.Equal(t, healthy, a.after(confirmDelay, nothing))
		assert.Equal(t, []string{tag}, a.last.Instances[0].Tags)
		test(t, a)
	})
}

func TestHealthAndLeaving(t *testing.T) {
	watching(t, func(t *testing.T, a *fakeAgent) {
		for _, c := range []consul.FailingCheck{{ServiceID: "web", Type: "http", Output: "500"}, {ServiceID: "web", Type: "ttl"}, {Type: "maintenance"}} {
			assert.Equal(t, unhealthy, a.after(time.Second, func() { a.critical["c"] = c }), "%+v", c)
			assert.Equal(t, healthy, a.after(time.Second, func() { a.critical["c"] = consul.FailingCheck{ServiceID: "db"} }))
		}
		assert.Equal(t, none, a.after(time.Second, func() { a.register("web", "") }), "without the tag")
		assert.Equal(t, map[string]Health{"web": Unchecked}, a.after(time.Second, func() {
			a.register("web", "", tag)
			a.critical["c"] = consul.FailingCheck{ServiceID: "web", Type: "http"}
		}), "before the first result")
		assert.Equal(t, none, a.after(time.Second+reloadGrace, func() { delete(a.services, "web") }))
	})
}

func TestWarning(t *testing.T) {
	poll := pollInterval + 3*pollPerService
	watching(t, func(t *testing.T, a *fakeAgent) {
		warns := func(d time.Duration, change func()) bool {
			assert.Equal(t, healthy, a.after(d, change))
			return a.last.Instances[0].Warning
		}
		set := func(c consul.FailingCheck) func() { return func() { a.critical["c"] = c } }
		warn := set(consul.FailingCheck{ServiceID: "web", Name: "up", Status: api.HealthWarning})
		assert.False(t, warns(poll, set(consul.FailingCheck{Status: api.HealthWarning})), "of the node")
		assert.True(t, warns(poll, warn))
		assert.Equal(t, `check "up" is warning`, a.last.Instances[0].Detail)
		assert.True(t, warns(poll, func() { clear(a.critical) }), "a reload loads the checks last")
		assert.True(t, warns(time.Second, warn))
		assert.True(t, warns(time.Hour, func() { a.down = errDown }))
		a.after(0, set(consul.FailingCheck{ServiceID: "web", Type: "script"}))
		assert.True(t, warns(10*time.Second, func() { a.down = nil }), "until the agent has checked it again")
		assert.False(t, warns(time.Second, func() { clear(a.critical) }))
	})
}

func TestWhichInstancesHaveACheck(t *testing.T) {
	watching(t, func(t *testing.T, a *fakeAgent) {
		a.after(time.Minute, func() {
			a.services["bare"] = consul.LocalService{ID: "bare", Name: "web", Port: 9100, Tags: []string{tag}}
		})
		assert.Zero(t, a.listed, "while all pass")
		a.after(time.Second, func() { a.critical["c"] = consul.FailingCheck{ServiceID: "web", Output: "500"} })
		web, bare := a.last.Instances[0], a.last.Instances[1]
		assert.True(t, web.Checked)
		assert.False(t, bare.Checked)
		assert.Equal(t, 9100, bare.Port)
	})
}

func TestRestartOfTheAgentRemovesNothing(t *testing.T) {
	watching(t, func(t *testing.T, a *fakeAgent) {
		restart := func() {
			assert.Equal(t, healthy, a.after(time.Hour, func() { a.down = errDown }))
			assert.ErrorIs(t, a.last.Err, errDown)
			a.after(0, func() { a.down = nil })
		}
		restart()
		assert.Equal(t, healthy, a.after(25*time.Second, func() { a.critical["c"] = consul.FailingCheck{ServiceID: "web", Type: "script"} }))
		assert.Equal(t, unhealthy, a.after(time.Second, func() { a.critical["c"] = consul.FailingCheck{ServiceID: "web", Output: "no disk"} }))
		assert.Equal(t, healthy, a.after(time.Second, func() { clear(a.critical) }))

		restart()
		assert.Equal(t, healthy, a.after(25*time.Second, func() { clear(a.services) }), "the agent has lost its state")
		assert.Equal(t, none, a.after(6*time.Second, nothing))

		a.after(time.Second, func() { a.register("web", "", tag) })
		restart()
		assert.Equal(t, healthy, a.after(time.Second, nothing))
		assert.Equal(t, none, a.after(time.Second+reloadGrace, func() { clear(a.services) }), "the agent has listed it since")
	})
}

func TestRestartBetweenTwoPollsRemovesNothing(t *testing.T) {
	watching(t, func(t *testing.T, a *fakeAgent) {
		assert.Equal(t, healthy, a.after(25*time.Second, func() {
			a.absences++
			a.critical["c"] = consul.FailingCheck{ServiceID: "web", Type: "ttl"}
		}))
	})
}

func TestWithdrawnPermissionRemovesNothing(t *testing.T) {
	watching(t, func(t *testing.T, a *fakeAgent) {
		assert.Equal(t, healthy, a.after(time.Minute, func() { a.denied = true }))
		assert.Equal(t, http.StatusForbidden, consul.HTTPStatus(a.last.Err))
		assert.InDelta(t, 12, a.asked, 1)
		assert.Equal(t, none, a.after(deniedPause+time.Second, func() { delete(a.services, "web") }))
		assert.NoError(t, a.last.Err)
	})
}

// With discard_check_output, a check that fails looks like one that has not run yet.
func TestACheckWithoutOutputCountsWhenItsRunIsDue(t *testing.T) {
	for interval, due := range map[string]time.Duration{"10s": 12 * time.Second, "5m0s": 302 * time.Second, "": 30 * time.Second} {
		watching(t, func(t *testing.T, a *fakeAgent) {
			assert.Equal(t, healthy, a.after(due, func() {
				a.critical["c"] = consul.FailingCheck{ServiceID: "web", Type: "http", Name: "up", Interval: interval}
			}))
			assert.Equal(t, unhealthy, a.after(1100*time.Millisecond, nothing), interval)
			assert.Equal(t, `check "up" is critical`, a.last.Instances[0].Detail)
		})
	}
}

func TestANewInstanceIsUncheckedUntilItsRunIsDue(t *testing.T) {
	for _, kind := range []string{"tcp", "script"} {
		watching(t, func(t *testing.T, a *fakeAgent) {
			assert.Equal(t, Unchecked, a.after(11*time.Second, func() {
				a.register("new", "", tag)
				a.critical["c"] = consul.FailingCheck{ServiceID: "new", Type: kind, Interval: "10s"}
			})["new"], kind)
			assert.Equal(t, Unhealthy, a.after(3*time.Second, nothing)["new"], kind)
		})
	}
}

// A poll falls into the reload, which ends before the next one.
func TestReloadOfTheAgentChangesNothing(t *testing.T) {
	poll := pollInterval + 3*pollPerService
	watching(t, func(t *testing.T, a *fakeAgent) {
		services := maps.Clone(a.services)
		assert.Equal(t, healthy, a.after(poll, func() { clear(a.services) }))
		assert.Equal(t, healthy, a.after(poll, func() { a.services = services }))
	})
	watching(t, func(t *testing.T, a *fakeAgent) {
		fail := func() { a.critical["c"] = consul.FailingCheck{ServiceID: "web", Type: "http", Output: "500"} }
		assert.Equal(t, unhealthy, a.after(poll, fail))
		assert.Equal(t, unhealthy, a.after(poll, func() { clear(a.critical) }), "its checks are loaded last")
		assert.Equal(t, unhealthy, a.after(poll, fail))
	})
}

// A failed poll alone is no sign that the Consul agent has restarted, so the missing service gets only the short grace period.
func TestLeavingCountsSoonAfterAStall(t *testing.T) {
	watching(t, func(t *testing.T, a *fakeAgent) {
		a.after(time.Second, func() {
			a.down = context.DeadlineExceeded
			clear(a.services)
		})
		assert.Equal(t, none, a.after(pollInterval+reloadGrace, func() { a.down = nil }))
	})
}

func TestIntermittentErrorsDoNotProlongTheGracePeriod(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*fakeAgent)
		want   map[string]Health
	}{
		"a script fails": {func(a *fakeAgent) { a.critical["c"] = consul.FailingCheck{ServiceID: "web", Type: "script"} }, unhealthy},
		"it leaves":      {func(a *fakeAgent) { clear(a.services) }, none},
	} {
		watching(t, func(t *testing.T, a *fakeAgent) {
			for range 4 {
				a.after(time.Second, func() { a.down = errDown; c.change(a) })
				a.after(8*time.Second, func() { a.down = nil })
			}
			assert.Equal(t, c.want, a.after(0, nothing), name)
		})
	}
}
