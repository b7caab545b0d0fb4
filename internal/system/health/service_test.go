package health

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/lease/consul"
)

// instances is what a Consul agent answers.
type instances []consul.ServiceInstance

// scriptedAgent answers with the instances that a test has stored, unless it is down or slow.
type scriptedAgent struct {
	atomic.Value
	down, slow, refuses atomic.Bool
	absences            atomic.Int64
}

func (a *scriptedAgent) Absences() int64 { return a.absences.Load() }

func (a *scriptedAgent) ServiceInstances(ctx context.Context, _ string) ([]consul.ServiceInstance, error) {
	if a.slow.Load() {
		<-ctx.Done()
		return nil, context.Cause(ctx)
	}
	if a.down.Load() {
		a.absences.Add(1)
		return nil, errors.New("connection refused")
	}
	if a.refuses.Load() {
		return nil, api.StatusError{Code: http.StatusForbidden, Body: "Permission denied"}
	}
	return a.Load().(instances), nil
}

func checked(id, reason string) consul.ServiceInstance {
	return consul.ServiceInstance{ID: id, Checks: 1, Checked: true, Reason: reason}
}

func TestInstancesOfAService(t *testing.T) {
	type step struct {
		answer instances
		lasts  time.Duration
	}
	var (
		old, oldDead   = checked("old", ""), checked("old", "old is dead")
		canary, broken = checked("new", ""), checked("new", "new is dead")
		bareOld, bare  = consul.ServiceInstance{ID: "old"}, consul.ServiceInstance{ID: "new"}
	)
	const moment, long = 300 * time.Millisecond, 5 * time.Second
	for name, c := range map[string]struct {
		steps []step
		want  []string // the reasons reported after the first; empty for fit
	}{
		"a reload":                                        {[]step{{instances{old}, long}, {nil, moment}, {instances{old}, long}, {nil, moment}, {instances{old}, long}}, []string{""}},
		"a reload with a dead instance":                   {[]step{{instances{oldDead}, long}, {instances{bareOld}, moment}, {instances{oldDead}, long}}, []string{"old is dead"}},
		"a reload beside a canary":                        {[]step{{instances{old, broken}, long}, {instances{broken}, moment}, {instances{old, broken}, long}}, []string{""}},
		"it is deregistered":                              {[]step{{instances{old}, long}, {nil, time.Second + 2*moment}}, []string{"", `service "web" is not registered with this host's Consul agent`}},
		"its failing check is removed":                    {[]step{{instances{oldDead}, long}, {instances{bareOld}, time.Second + 2*moment}}, []string{"old is dead", ""}},
		"a canary starts":                                 {[]step{{instances{old}, long}, {instances{old, bare}, moment}, {instances{old, broken}, time.Hour}}, []string{""}},
		"a canary was healthy":                            {[]step{{instances{old, canary}, long}, {instances{old, broken}, long}}, []string{""}},
		"only a canary that never works":                  {[]step{{instances{old, broken}, long}, {instances{broken}, long}}, []string{"", "new is dead"}},
		"the old one dies beside it":                      {[]step{{instances{old, canary}, long}, {instances{oldDead, canary}, long}}, []string{""}},
		"two switchovers":                                 {[]step{{instances{old, broken}, long}, {instances{oldDead, canary}, long}, {instances{old, broken}, long}}, []string{""}},
		"dead from the start, beside one without a check": {[]step{{instances{oldDead, bare}, long}}, []string{"old is dead"}},
	} {
		for _, interval := range []time.Duration{100 * time.Millisecond, time.Second} {
			synctest.Test(t, func(t *testing.T) {
				var agent scriptedAgent
				var reasons []string
				agent.Store(c.steps[0].answer)
				go Check(t.Context(), config.Check{Service: "web", Interval: interval, Timeout: interval / 2, Rise: 1, Fall: 1}, &agent, nil,
					noneFloats.Dial, State{}, func(s State) { reasons = append(reasons, s.Reason) })
				time.Sleep(950 * time.Millisecond) // so that a run falls into the first moment
				for _, s := range c.steps {
					agent.Store(s.answer)
					time.Sleep(s.lasts)
				}
				synctest.Wait()
				assert.Equal(t, c.want, reasons[1:], "%s, every %s", name, interval)
			})
		}
	}
}

func TestWarning(t *testing.T) {
	passing, dead := instances{checked("web", "")}, instances{checked("web", "up is critical")}
	warns := instances{{ID: "web", Checks: 1, Checked: true, Warning: true, Reason: "up is warning", Output: "no disk"}}
	fit, warned := State{Fit: true, Known: true}, State{Fit: true, Known: true, Warning: true, Reason: "up is warning", Output: "no disk"}
	synctest.Test(t, func(t *testing.T) {
		var (
			agent scriptedAgent
			state atomic.Value
		)
		after := func(runs time.Duration, answer instances) State {
			agent.Store(answer)
			time.Sleep(runs * time.Second)
			return state.Load().(State)
		}
		c := config.Check{Service: "web", Interval: time.Second, Timeout: time.Second / 2, Rise: 2, Fall: 2}
		agent.Store(warns)
		assert.Equal(t, warned, Once(t.Context(), c, &agent, noneFloats))
		go Check(t.Context(), c, &agent, nil, noneFloats.Dial, State{}, func(s State) { state.Store(s) })
		time.Sleep(time.Second / 2) // so that each change falls between two runs
		assert.Equal(t, warned, after(1, warns), "from the start")
		assert.Equal(t, warned, after(1, passing), "before rise")
		assert.Equal(t, fit, after(1, passing))
		assert.Equal(t, fit, after(1, warns), "before fall")
		assert.Equal(t, warned, after(1, warns))

		agent.down.Store(true)
		assert.Equal(t, warned, after(100, dead), "while the agent does not answer")
		agent.down.Store(false)
		assert.Equal(t, warned, after(10, dead), "until the agent has checked it again")
		assert.False(t, after(10, dead).Fit)
		assert.Equal(t, warned, after(100, warns))

		for range 3 {
			after(2, passing)
			after(2, warns)
		}
		assert.True(t, after(2, passing).Flapping, "in a crash loop")
	})
}

// following runs a test beside a check that asks the agent once a second, and has found the service healthy. The test begins a quarter
// of a second after that run, so that its changes fall between two runs.
func following(t *testing.T, test func(t *testing.T, agent *scriptedAgent, fit func() bool)) {
	synctest.Test(t, func(t *testing.T) {
		var (
			agent scriptedAgent
			fit   atomic.Bool
		)
		agent.Store(instances{checked("web", "")})
		go Check(t.Context(), config.Check{Service: "web", Interval: time.Second, Timeout: time.Second / 2, Rise: 1, Fall: 1}, &agent, nil,
			noneFloats.Dial, State{}, func(s State) { fit.Store(s.Fit) })
		time.Sleep(time.Second / 4)
		test(t, &agent, fit.Load)
	})
}

// The grace after a restart of the Consul agent ends with its first healthy answer. A later crash of the service counts at once.
func TestServiceFailsAfterTheAgentHasRestarted(t *testing.T) {
	following(t, func(t *testing.T, agent *scriptedAgent, fit func() bool) {
		agent.down.Store(true)
		time.Sleep(time.Second)
		agent.down.Store(false)
		time.Sleep(time.Second)
		assert.True(t, fit(), "after the restart")

		agent.Store(instances{checked("web", "web is dead")})
		time.Sleep(time.Second)
		assert.False(t, fit(), "one interval after the crash")
	})
}

func TestAgentRestartsBetweenTwoRuns(t *testing.T) {
	following(t, func(t *testing.T, agent *scriptedAgent, fit func() bool) {
		agent.absences.Add(1)
		agent.Store(instances{checked("web", "up is critical")})
		time.Sleep(restartGrace)
		assert.True(t, fit(), "while the agent may not have checked it")
		time.Sleep(time.Second)
		assert.False(t, fit(), "afterwards")
	})
}

// The Consul agent is often slow just when a service leaves, because it sends that change to the servers.
func TestAnswerAfterTheAgentWasSlow(t *testing.T) {
	for name, c := range map[string]struct {
		answer instances
		fit    bool
	}{
		"the service has left":        {nil, false},
		"its heartbeat was held back": {instances{checked("web", "up is critical")}, true},
	} {
		following(t, func(t *testing.T, agent *scriptedAgent, fit func() bool) {
			agent.slow.Store(true)
			agent.Store(c.answer)
			time.Sleep(2 * time.Second)
			assert.True(t, fit(), "%s, without an answer", name)

			agent.slow.Store(false)
			time.Sleep(time.Second + settleTime)
			assert.Equal(t, c.fit, fit(), "%s, after the next answer", name)
		})
	}
}

// stallOnce is called after an incomplete answer. The retry, which comes after settleTime, times out, and the next run gets an answer.
func stallOnce(agent *scriptedAgent) {
	agent.slow.Store(true)
	time.Sleep(settleTime)
	agent.slow.Store(false)
	time.Sleep(time.Second)
}

// The reload makes no progress during the stall, so that time must not count as time without the service.
func TestAgentStallsInAReload(t *testing.T) {
	following(t, func(t *testing.T, agent *scriptedAgent, fit func() bool) {
		agent.Store(instances{})
		time.Sleep(time.Second)
		stallOnce(agent)
		assert.True(t, fit(), "at the end of the stall")
		agent.Store(instances{checked("web", "")})
		time.Sleep(time.Second)
		assert.True(t, fit(), "after the reload")
	})
}

// Repeated stalls delay the result by restartGrace at most.
func TestAgentStallsAfterEachAnswer(t *testing.T) {
	following(t, func(t *testing.T, agent *scriptedAgent, fit func() bool) {
		agent.Store(instances{})
		time.Sleep(time.Second)
		for began := time.Now(); time.Since(began) < restartGrace; {
			assert.True(t, fit(), "after %s", time.Since(began))
			stallOnce(agent)
		}
		assert.False(t, fit(), "after restartGrace")
	})
}

// The result must stay, or a policy that loses a rule would take the address off every host.
func TestRefusedCheckKeepsItsResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var agent scriptedAgent
		var states []State
		agent.Store(instances{checked("web", "")})
		agent.refuses.Store(true)
		inherited := State{Known: true, Fit: true}
		go Check(t.Context(), config.Check{Service: "web", Interval: time.Second, Timeout: time.Second, Rise: 1, Fall: 1}, &agent, nil,
			noneFloats.Dial, inherited, func(s State) { states = append(states, s) })
		synctest.Sleep(time.Minute)
		agent.refuses.Store(false)
		synctest.Sleep(time.Minute)
		assert.Equal(t, []State{inherited, {Known: true, Fit: true, Refused: true}, inherited}, states)
	})
}
