package agent

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/discovery"
	"github.com/consul-vip/consul-vip/internal/report/status"
	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
	"github.com/consul-vip/consul-vip/lease/kv"
)

func loads(cfg *config.Config) func() (*config.Config, error) {
	return func() (*config.Config, error) { return cfg, nil }
}

func TestReloaderTellsTheResult(t *testing.T) {
	next := fixture.Config(t, "log_json = true", "10.0.0.2", "10.0.0.3")
	runFakeHost(t, fixture.Config(t, "", "10.0.0.1", "10.0.0.2"), nil, func(h *fakeHost) {
		r := h.agent.reloader
		refusal := func(load func() (*config.Config, error), review Review) error {
			refused, err := r.Reload(context.Background(), load, review)
			require.NoError(t, err)
			s, err := h.agent.reporter.Snapshot(context.Background())
			require.NoError(t, err)
			assert.Equal(t, refused != nil, s.ReloadFailed != "", "the status shows the refusal")
			return refused
		}
		errFile, errReview := errors.New("no file"), errors.New("not like that")
		var seen Change
		assert.Empty(t, h.since(func() {
			assert.Equal(t, errFile, refusal(func() (*config.Config, error) { return nil, errFile }, nil))
			assert.Equal(t, errReview, refusal(loads(next), func(c Change) error { seen = c; return errReview }))
			assert.ErrorContains(t, refusal(loads(fixture.Config(t, "", "10.9.0.1")), nil), "could serve no address")
		}))
		addr := netip.MustParseAddr
		assert.Equal(t, Change{Added: []netip.Addr{addr("10.0.0.3")}, Removed: []netip.Addr{addr("10.0.0.1")}, Restart: []string{"log_json"}}, seen)

		require.NoError(t, refusal(loads(next), func(Change) error { return nil }))
		synctest.Wait()
		s, err := r.Standing(context.Background())
		require.NoError(t, err)
		assert.Equal(t, map[string]kv.Rank{"10.0.0.2": {Priority: 100}, "10.0.0.3": {Priority: 100}}, s.Member.VIPs)
	})
}

func TestReviewDoesNotSeeAServiceLeave(t *testing.T) {
	cfg := fixture.Config(t, `pool "p" { addresses = ["10.0.0.9"] }`)
	runFakeHost(t, cfg, func(h *fakeHost) { h.keys.Set(fixture.KeysWith(nil)) }, func(h *fakeHost) {
		pools := &h.agent.pools
		pools.poll.Set(discovery.Poll{Instances: []discovery.Instance{{ID: "shop", Service: "shop", Tags: []string{config.AddressTag + "10.0.0.9"}}}})
		pools.polled.Set()
		synctest.Wait()
		require.Contains(t, h.contenders, "10.0.0.9")

		pools.poll.Set(discovery.Poll{}) // the reload comes before the loop hears of this poll
		refused, err := h.agent.reloader.Reload(context.Background(), loads(cfg), func(c Change) error {
			assert.Empty(t, c.Removed)
			return nil
		})
		require.NoError(t, cmp.Or(err, refused))
	})
}

func TestReloaderDropsARequestWhoseCallerHasGone(t *testing.T) {
	runFakeHost(t, fixture.Config(t, "", "10.0.0.1"), nil, func(h *fakeHost) {
		ctx, cancel := context.WithCancel(context.Background())
		assert.Empty(t, h.since(func() {
			_, err := h.agent.reloader.Reload(ctx, func() (*config.Config, error) { cancel(); return fixture.Config(t, "", "10.0.0.2"), nil }, nil)
			assert.ErrorIs(t, err, context.Canceled)
		}))
	})
}

func TestStandingShowsWhatIsUnderWay(t *testing.T) {
	f := &fakeServices{asked: map[string]int{}}
	prepare := func(h *fakeHost) {
		withServices(f)(h)
		h.mayRelease = make(chan struct{})
	}
	next := fixture.Config(t, "check \"web\" {\nservice = \"web\"\nrise = 3\n}", `10.0.0.2 require = ["web"]`)
	runFakeHost(t, fixture.Config(t, "", "10.0.0.1", "10.0.0.2"), prepare, func(h *fakeHost) {
		h.reload <- next
		s, err := h.agent.reloader.Standing(context.Background())
		require.NoError(t, err)
		assert.True(t, s.Ending)
		assert.Equal(t, []string{"web"}, s.Undecided)

		close(h.mayRelease)
		synctest.Sleep(3 * next.Checks[0].Interval)
		s, err = h.agent.reloader.Standing(context.Background())
		require.NoError(t, err)
		assert.False(t, s.Ending)
		assert.Empty(t, s.Undecided)
	})
}

func TestAwaited(t *testing.T) {
	const (
		mac      = "02:00:00:00:00:99"
		contends = `"vips":{"a":100}`
		blocked  = contends + `,"failing":{"why":["a"]},"meanings":{"why":{"kind":"stranger","mac":"` + mac + `"}}`
		program  = `"ineligible":{"why":["a"]},"meanings":{"why":{"kind":"other-program"}}`
	)
	serves := [2]string{`{"state":"held","node":"h1","session":"s"}`, "s"}
	takesOver := [2]string{`{"state":"held","node":"h1","session":"s","before":[{}]}`, "s"}
	free := [2]string{`{"state":"released"}`, ""}
	for name, tt := range map[string]struct {
		lock    [2]string
		h1, h2  string
		mayTake bool
		want    *status.Awaited
	}{
		"served":                 {serves, contends, contends, true, nil},
		"consul lock":            {[2]string{"", "other"}, contends, contends, true, nil},
		"free":                   {free, contends, contends, true, &status.Awaited{}},
		"free, but not for us":   {free, contends, contends, false, nil},
		"in a takeover":          {takesOver, contends, contends, false, &status.Awaited{}},
		"a stranger blocks":      {takesOver, blocked, contends, true, &status.Awaited{Stranger: mac, Blocks: true}},
		"keepalived on a member": {takesOver, blocked, program, true, nil},
		"contested":              {[2]string{`{"state":"contested","contested":{"mac":"` + mac + `"}}`, ""}, contends, contends, false, &status.Awaited{Stranger: mac}},
	} {
		keys := fixture.KeysWith(map[string][2]string{
			"p/a/.lock": tt.lock, "p/.members/h1": {"{" + tt.h1 + "}", "s"}, "p/.members/h2": {"{" + tt.h2 + "}", "t"},
		})
		got, ok := awaited(keys, "a", tt.mayTake)
		if assert.Equal(t, tt.want != nil, ok, name) && ok {
			assert.Equal(t, *tt.want, got, name)
		}
	}
}
