package vip

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// checkWaits does the loop's part for a while, and returns how often the timer has fired.
func (f *fakeVIP) checkWaits(d time.Duration) (checks int) {
	for over := time.After(d); ; checks++ {
		select {
		case <-f.vip.env.Waits.Due():
			f.vip.env.Waits.Check(slices.Values([]*VIP{f.vip}), true)
		case <-over:
			synctest.Wait()
			return checks
		}
	}
}

func (f *fakeVIP) loggedWaits() (waits []wait) {
	for _, reason := range fixture.Logged(f.log.String(), "the address is waiting", "reason") {
		waits = append(waits, wait(reason.(string)))
	}
	return waits
}

func TestALongWaitOfTheHolderIsLoggedOnceAndShown(t *testing.T) {
	const lasts = 10 * time.Second
	slowProof := func(w announcer.ProofWait) func(*fakeVIP) {
		return func(f *fakeVIP) {
			f.OnProve = func(c announcer.ProofConfig) error {
				c.Waiting(w)
				time.Sleep(lasts)
				return nil
			}
		}
	}
	keeper := h2
	keeper.Keep = keepNonce
	for name, test := range map[string]struct {
		facts   succession
		prepare func(*fakeVIP)
		want    wait
	}{
		"proof":        {crashed, slowProof(announcer.WaitsForRounds), waitProof},
		"witness":      {crashed, slowProof(announcer.WaitsForWitness), waitWitness},
		"budget":       {crashed, slowProof(announcer.WaitsForBudget), waitBudget},
		"killed owner": {crashed, slowProof(announcer.WaitsForRelease), waitRelease},
		"TTL":          {crashed, func(f *fakeVIP) { f.reconfigure(func(c *config.VIP) { c.Takeover = config.TakeoverStrict }) }, waitTTL},
		"kernel":       {free, func(f *fakeVIP) { f.onBind = sync.OnceFunc(func() { time.Sleep(lasts) }) }, waitKernel},
		"Consul": {free, func(f *fakeVIP) {
			f.uncertain.Store(true)
			f.silent.Store(true)
			time.AfterFunc(lasts, func() { f.silent.Store(false); f.confirm() })
		}, waitConfirmation},
		"keeper": {succession{previous: crashed.previous, before: []kv.Before{keeper}}, slowProof(announcer.WaitsForRelease), waitKeeper},
		"cap": {free, func(f *fakeVIP) {
			f.vip.env.MaxARPRate = 15
			time.AfterFunc(lasts, func() { f.Announcement().MayAnnounce() })
		}, waitAnnouncement},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, began := newFakeVIP(nil), time.Now()
				test.prepare(f)
				f.serve(t, test.facts, func(stop stopper) {
					f.checkWaits(longWait - time.Millisecond)
					assert.Empty(t, f.loggedWaits())
					assert.Empty(t, f.vip.Status().Waiting)
					f.checkWaits(5 * time.Second)
					assert.EqualValues(t, test.want, f.vip.Status().Waiting)
					assert.Equal(t, &began, f.vip.Status().WaitingSince)
					f.checkWaits(time.Minute)
					assert.Equal(t, []wait{test.want}, f.loggedWaits())
					assert.Empty(t, f.vip.Status().Waiting)
					assert.Zero(t, f.checkWaits(time.Minute), "no timer runs at rest")
					stop(stopped)
				})
			})
		})
	}
}

func TestThousandsOfWaitsAreCheckedLessOften(t *testing.T) {
	for addresses, want := range map[int]time.Duration{1: waitInterval, 500: waitInterval, 5000: 2 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeVIP(nil)
			f.serve(t, free, func(stop stopper) {
				f.checkWaits(time.Minute)
				waits := f.vip.env.Waits
				waits.Check(slices.Values(slices.Repeat([]*VIP{f.vip}, addresses)), true)
				waits.Invalidate()
				began := time.Now()
				<-waits.Due()
				assert.Equal(t, want, time.Since(began), "%d addresses", addresses)
				stop(stopped)
			})
		})
	}
}

func TestAnUnboundAddressWaitsForItsHooks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		f := newFakeVIP(nil)
		f.end = stopped
		f.hooks.Set([]config.Hook{{On: []config.HookEvent{config.HookAcquired}, Timeout: time.Minute}}, nil)
		f.vip = New(config.VIP{Prefix: netip.MustParsePrefix("10.0.0.1/32"), Unbound: true}, link.New(&net.Interface{}, nil), nil, f.vip.env)
		go f.vip.serveUnbound(ctx, &succession{lock: f})
		f.checkWaits(5 * time.Second)
		events := f.hooks.Take()
		require.Len(t, events, 1)
		events[0].Report(errTest)
		f.checkWaits(5 * time.Second)
		assert.EqualValues(t, waitHooks, f.vip.Status().Waiting)
		events[0].Report(nil)
		f.checkWaits(time.Second)
		assert.Empty(t, f.vip.Status().Waiting)
		assert.Equal(t, []wait{waitHooks}, f.loggedWaits())
	})
}

func TestWaitsOfAStandby(t *testing.T) {
	const lock = "p/a/.lock"
	type keys = map[string][2]string
	held := [2]string{`{"state":"held","node":"h2","session":"s2"}`, "s2"}
	handover := func(from string) keys {
		return keys{lock: {`{"state":"handover","node":"h2","session":"s2","from":"` + from + `"}`, "s2"}}
	}
	well := standbyView{node: "h1", connected: true}
	for name, test := range map[string]struct {
		standbyView standbyView
		keys        keys
		want        wait
	}{
		"another host serves":           {well, keys{lock: held}, ""},
		"only this host lacks Consul":   {standbyView{node: "h1"}, keys{lock: held}, ""},
		"another program has the lock":  {well, keys{lock: {"", "s9"}}, ""},
		"pinned to nobody":              {well, keys{"p/a/pin": {"-"}}, ""},
		"a handover between two others": {well, handover("h3"), ""},
		"a handover from this host":     {well, handover("h1"), waitSuccessor},
		"a dead owner":                  {standbyView{node: "h1", dead: "s2"}, keys{lock: held}, waitDeadOwner},
		"its own lock in an outage":     {standbyView{node: "h2"}, keys{lock: held}, waitConsul},
		"a stranger":                    {standbyView{node: "h1", connected: true, leftAlone: "contested"}, keys{}, "contested"},
		"a back-off":                    {standbyView{node: "h1", connected: true, backsOff: true, ineligible: true}, keys{}, waitBackOff},
		"ineligible":                    {standbyView{node: "h1", connected: true, ineligible: true}, keys{}, waitIneligible},
		"drained":                       {well, keys{"p/.drain/h1": {}}, waitIneligible},
		"free":                          {well, keys{}, waitFreeLock},
	} {
		assert.Equal(t, test.want, test.standbyView.waitsFor(fixture.KeysWith(test.keys), "a"), name)
	}
	assert.Equal(t, waitConsul, well.waitsFor(nil, "a"))
}
