package agent

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/internal/lib/printable"
	"github.com/consul-vip/consul-vip/internal/report/status"
	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
	"github.com/consul-vip/consul-vip/lease"
	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
	"github.com/consul-vip/consul-vip/netif"
)

// status returns the agent's local status.
func (h *fakeHost) status(t *testing.T) *status.Snapshot {
	t.Helper()
	synctest.Wait()
	s, err := h.agent.reporter.Snapshot(context.Background())
	require.NoError(t, err)
	return s
}

// A standby's status shows its addresses, its checks and its contact with Consul.
func TestLocalStatusOfAStandby(t *testing.T) {
	f := &fakeServices{unfit: map[string]string{"web": "no disk"}, asked: map[string]int{}}
	cfg := fixture.Config(t, twoChecks+"\nnode_name = \"h1\"", "10.0.0.3",
		`10.0.0.1 require = ["web"]`, `10.0.0.2 require = ["web", "db"]; when_none_fit = "release"`)
	runFakeHost(t, cfg, withServices(f), func(h *fakeHost) {
		began := time.Now()
		time.Sleep(10 * time.Second)
		answered := time.Now()
		h.mu.Lock()
		h.contact = lease.Contact{Session: "cdf2f1b7-f7a0-bb14", Left: 17500 * time.Millisecond, Answered: answered}
		h.mu.Unlock()
		s := h.status(t)
		assert.Equal(t, []string{"h1", "1.2.3", "consul-vip"}, []string{s.Node, s.Version, s.Prefix})
		assert.Equal(t, began, s.Started)
		assert.Equal(t, status.Consul{
			Answers: true, LastContact: &answered, Session: "cdf2f1b7", HoldLeft: status.Left(17500 * time.Millisecond),
		}, s.Consul)
		standby := func(vip string) status.Address {
			return status.Address{
				VIP: vip, State: "standby", Since: &began, Reason: "started", Interface: "eth0", Lock: "unknown", Eligible: true,
				Waiting: "Consul does not answer, or has created no session", WaitingSince: &began,
			}
		}
		one, two := standby("10.0.0.1"), standby("10.0.0.2")
		one.Require, one.Fitness, one.Unfit = []string{"web"}, "not fit", "check web: no disk"
		two.Require, two.Fitness, two.Unfit = []string{"web", "db"}, "not fit", "check web: no disk"
		two.Eligible, two.Ineligible = false, "check web: no disk"
		assert.Equal(t, []status.Address{one, two, standby("10.0.0.3")}, s.Addresses)
		assert.Equal(t, []status.Check{
			{Name: "db", Fit: true, Known: true, Since: began},
			{Name: "web", Known: true, Reason: "no disk", Since: began},
		}, s.Checks)
		assert.Empty(t, s.HostChecks)
		assert.Len(t, s.Transitions, 3)

		h.mu.Lock()
		h.contact = lease.Contact{Answered: answered, FailingSince: answered.Add(time.Second), Err: errors.New("refused")}
		h.mu.Unlock()
		f.set("web", "")
		time.Sleep(5 * time.Second)
		s = h.status(t)
		failing := answered.Add(time.Second)
		assert.Equal(t, status.Consul{LastContact: &answered, FailingSince: &failing, Error: "refused"}, s.Consul)
		assert.Equal(t, "fit", s.Addresses[1].Fitness)
		assert.True(t, s.Addresses[1].Eligible)
		assert.True(t, s.Checks[1].Fit)
		assert.WithinDuration(t, answered, s.Checks[1].Since, 2*time.Second)
	})
}

// The status shows a check that has not run as unknown, and names a link that is down as the reason for being ineligible.
func TestLocalStatusOfAnIneligibleHost(t *testing.T) {
	f := &fakeServices{unfit: map[string]string{}, asked: map[string]int{}}
	cfg := fixture.Config(t, "check \"web\" {\nservice = \"web\"\nrise = 9\n}", `10.0.0.1 require = ["web"]`, "10.0.0.2")
	runFakeHost(t, cfg, withServices(f), func(h *fakeHost) {
		s := h.status(t)
		assert.Equal(t, "unknown", s.Addresses[0].Fitness)
		assert.Equal(t, "check web: the check has not run yet", s.Addresses[0].Ineligible)
		h.since(func() { h.events <- netif.LinkChanged{Index: 7, Up: true} })
		h.since(func() { h.events <- netif.LinkChanged{Index: 7} })
		time.Sleep(2 * link.CarrierDebounce)
		s = h.status(t)
		assert.False(t, s.Addresses[1].Eligible)
		assert.Equal(t, link.ErrDown.Error(), s.Addresses[1].Ineligible)
	})
}

// The keys say who owns an address, as far as this host knows.
func TestLocalStatusOfTheOwner(t *testing.T) {
	runFakeHost(t, fixture.Config(t, "", "10.0.0.1", "10.0.0.2"), nil, func(h *fakeHost) {
		h.keys.Set(fixture.OwnedBy(fixture.OwnerHost, "s2", 5, "10.0.0.1"))
		s := h.status(t)
		assert.Equal(t, []string{"held", "h2", ""}, []string{s.Addresses[0].Lock, s.Addresses[0].Owner, s.Addresses[0].Note})
		assert.Equal(t, []string{"free", "", "no members"}, []string{s.Addresses[1].Lock, s.Addresses[1].Owner, s.Addresses[1].Note})
	})
}

// A drained host takes no address. An address that it still owns has a remark already.
func TestLocalStatusOfADrainedHost(t *testing.T) {
	for node, reason := range map[string]string{"h1": kv.ErrDrained.Error(), "h2": ""} {
		runFakeHost(t, fixture.Config(t, "node_name = \""+node+"\"", "10.0.0.1"), nil, func(h *fakeHost) {
			keys := fixture.OwnedBy(fixture.OwnerHost, "s2", 5, "10.0.0.1")
			keys.Drains[node] = kv.Drain{}
			h.keys.Set(keys)
			one := h.status(t).Addresses[0]
			assert.Equal(t, reason, one.Ineligible)
			assert.Equal(t, reason == "", one.Eligible)
		})
	}
}

// The status shows the misses of a host check.
func TestLocalStatusOfAHostCheck(t *testing.T) {
	vips := []string{"10.0.0.1", "10.0.0.2"}
	runFakeHost(t, fixture.Config(t, "", vips...), onSegment, func(h *fakeHost) {
		h.setKeys(fixture.OwnedBy(fixture.OwnerHost, "s2", 5, vips...), map[string]int{vips[0]: 0, vips[1]: 1})
		began := time.Now()
		check := h.checks.Running()[0]
		want := status.HostCheck{
			Node: "h2", Host: "10.0.0.22", Interface: "eth0", Addresses: vips, State: "unknown", Since: began, Misses: 32,
		}
		first := func() status.HostCheck {
			checks := h.status(t).HostChecks
			require.Len(t, checks, 1)
			return checks[0]
		}
		require.Equal(t, want, first())

		check.IsHeard()
		check.Missed.Store(3)
		want.State, want.Missed = "alive", 3
		require.Equal(t, want, first())
		lastHeard := time.Now()
		check.DiesNow()
		want.State, want.Since = "dead", lastHeard
		require.Equal(t, want, first())
		check.IsHeard()
		want.State, want.Since = "alive", time.Now()
		require.Equal(t, want, first())
	})
}

func TestLocalStatusOfABusyAgent(t *testing.T) {
	busy := func(h *fakeHost) { h.onPrioritize = func() { time.Sleep(10 * time.Second) } }
	runFakeHost(t, fixture.Config(t, "", "10.0.0.1"), busy, func(h *fakeHost) {
		h.priority <- 1
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		began := time.Now()
		_, err := h.agent.reporter.Snapshot(ctx)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, time.Second, time.Since(began))
		time.Sleep(10 * time.Second)
		require.Len(t, h.status(t).Addresses, 1)
	})
}

// The socket answers while the loop runs, and is gone with the agent.
func TestLocalSocket(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a.sock")
	h := &fakeHost{}
	o := h.assemble(&config.Config{Socket: path})
	h.agent.machine.Listen = status.Listen
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- h.agent.run(ctx, o) }()
	require.Eventually(t, func() bool {
		s, err := status.Get(t.Context(), path)
		return err == nil && s.Version == "1.2.3"
	}, 10*time.Second, 10*time.Millisecond)
	cancel()
	require.ErrorIs(t, <-ended, context.Canceled)
	require.NoFileExists(t, path)
	_, err := status.Get(t.Context(), path)
	require.ErrorIs(t, err, status.ErrNoAgent)
}

// counted returns the addresses with only the fields that the metrics show.
func counted(s *status.Snapshot) (all []status.Address) {
	for _, a := range s.Addresses {
		all = append(all, status.Address{
			VIP: a.VIP, Serving: a.Serving, Candidate: a.Candidate, Contested: a.Contested,
			Transitions: a.Transitions, Announcements: a.Announcements, Conflicts: a.Conflicts, Rebinds: a.Rebinds,
		})
	}
	return all
}

// A refused token is no outage, so the status must not promise that the address outlasts the hold deadline.
func TestOnOutageDoesNotCoverARefusedToken(t *testing.T) {
	for code, want := range map[int]string{http.StatusInternalServerError: "keep", http.StatusForbidden: ""} {
		prepare := func(h *fakeHost) {
			onSegment(h)
			h.contact = lease.Contact{Node: "h1", Session: "s1", Left: time.Minute, Err: api.StatusError{Code: code}}
		}
		runFakeHost(t, fixture.Config(t, "", `10.0.0.1 on_outage = "keep"`), prepare, func(h *fakeHost) {
			s, err := h.agent.reporter.Snapshot(context.Background())
			require.NoError(t, err)
			assert.Equal(t, want, s.Addresses[0].OnOutage, "after the status %d", code)
		})
	}
}

// The socket, /v1/status and the metrics all agree with what the agent passes to package lease.
func TestViewsAgree(t *testing.T) {
	const addr = "10.0.0.1"
	for name, test := range map[string]struct {
		lines, unfit string
		deadEnd      bool
		eligible     bool
	}{
		"fit":                {`require = ["db"]`, "", false, true},
		"a failing check":    {`require = ["web"]`, "check web: no disk", false, true},
		"it must not serve":  {`require = ["web"]; when_none_fit = "release"`, "check web: no disk", false, false},
		"a dead end":         {"", link.ErrDeadEnd.Error(), true, true},
		"a dead end, checks": {`require = ["db"]; when_none_fit = "release"`, link.ErrDeadEnd.Error(), true, true},
	} {
		prepare := func(h *fakeHost) {
			onSegment(h)
			h.services = &fakeServices{unfit: map[string]string{"web": "no disk"}, asked: map[string]int{}}
			h.deadEnd.Store(test.deadEnd)
			h.contact = lease.Contact{Node: "h1", Session: "s1", Left: time.Minute}
			h.keys.Set(fixture.KeysWith(map[string][2]string{"p/.members/h1": {`{"node":"h1","vips":{"10.0.0.1":100}}`, "s1"}}))
		}
		runFakeHost(t, fixture.Config(t, twoChecks, addr+" "+test.lines), prepare, func(h *fakeHost) {
			synctest.Sleep(time.Minute)
			lock := h.lock(addr)
			require.Equal(t, test.unfit, printable.Error(lock.Unfit), name)
			require.Equal(t, test.eligible, lock.Ineligible == nil && (lock.Unfit == nil || !lock.UnfitIneligible), name)

			get := func(handler http.Handler, path string) []byte {
				w := httptest.NewRecorder()
				handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
				return w.Body.Bytes()
			}
			endpoint := status.Handler(h.agent.reporter, nil, h.agent.metrics, nil)
			var socket status.Snapshot
			var web struct{ Local status.Snapshot }
			require.NoError(t, json.Unmarshal(get(status.LocalHandler(h.agent.reporter), status.Path), &socket))
			require.NoError(t, json.Unmarshal(get(endpoint, status.Path), &web))
			assert.Equal(t, socket, web.Local, name)
			got := socket.Addresses[0]
			assert.Equal(t, []any{test.unfit, test.unfit != "", test.eligible}, []any{got.Unfit, got.Fitness == status.NotFit, got.Eligible}, name)
			candidate := map[bool]string{false: "0", true: "1"}[test.eligible]
			assert.Contains(t, string(get(endpoint, "/metrics")), `consul_vip_candidate{vip="10.0.0.1"} `+candidate+"\n", name)
		})
	}
}

// Every metric series exists from the start, and counts its events.
func TestCounters(t *testing.T) {
	f := &fakeServices{unfit: map[string]string{"web": "no disk"}, asked: map[string]int{}}
	prepare := func(h *fakeHost) { onSegment(h); h.services = f }
	runFakeHost(t, fixture.Config(t, twoChecks, "10.0.0.2", `10.0.0.1 require = ["web", "db"]`), prepare, func(h *fakeHost) {
		time.Sleep(10 * time.Second)
		facts := h.status(t)
		require.Equal(t, []status.Address{{VIP: "10.0.0.1"}, {VIP: "10.0.0.2"}}, counted(facts))
		assert.Equal(t, []any{"db", true, "web", false}, []any{facts.Checks[0].Name, facts.Checks[0].Fit, facts.Checks[1].Name, facts.Checks[1].Fit})
		assert.Equal(t, map[string]status.Runs{"notify": {Succeeded: 2}}, facts.Counters.Hooks)
		assert.Contains(t, facts.Counters.Frames, "other_address")
		assert.Contains(t, facts.Counters.ConsulErrors, "watch")
		assert.Nil(t, facts.Keys)
		assert.Zero(t, facts.Hold)

		h.mu.Lock()
		h.contact = lease.Contact{Session: "s1", Left: 17 * time.Second}
		h.mu.Unlock()
		h.setKeys(fixture.OwnedBy(fixture.OwnerHost, "s2", 5, "10.0.0.1", "10.0.0.2"), map[string]int{"10.0.0.1": 0, "10.0.0.2": 0})
		h.checks.Running()[0].AllMissed.Add(3)
		facts = h.status(t)
		assert.Equal(t, 17*time.Second, facts.Hold)
		assert.Len(t, facts.Keys.Members, 2)
		assert.Equal(t, map[string]uint64{"h2": 3}, facts.Counters.HostCheckMisses)

		h.since(func() { h.refused <- errors.New("vip.hcl:1:1: no") })
		facts = h.status(t)
		assert.Equal(t, status.Runs{Failed: 1}, facts.Counters.Reloads)
		assert.Equal(t, "vip.hcl:1:1: no", h.status(t).ReloadFailed)
		h.since(func() { h.reload <- fixture.Config(t, "", "10.0.0.2") })
		facts = h.status(t)
		assert.Equal(t, status.Runs{Succeeded: 1, Failed: 1}, facts.Counters.Reloads)
		assert.Empty(t, facts.ReloadFailed)
		assert.Len(t, facts.Addresses, 1)
	})
}

// Without a session this host takes no address, whatever the keys said before the outage.
func TestStatusWithoutASession(t *testing.T) {
	runFakeHost(t, fixture.Config(t, "", "10.0.0.1"), nil, func(h *fakeHost) {
		contested := kv.Record{State: kv.RecordContested, Contested: &kv.Contested{MAC: "02:00:00:00:00:99"}}
		member := kv.Member{Node: h.Node(), Session: "s1", VIPs: map[string]kv.Rank{"10.0.0.1": {Priority: 100}}}
		h.setKeys(fixture.KeysWith(map[string][2]string{
			"p/10.0.0.1/.lock": {string(contested.Encode())}, "p/.members/" + h.Node(): {string(member.Encode()), "s1"},
		}), nil)
		for _, test := range []struct {
			contact lease.Contact
			want    status.Address
		}{
			{lease.Contact{Node: "h1", Session: "s1", Left: time.Second}, status.Address{VIP: "10.0.0.1", Candidate: true, Contested: true}},
			{lease.Contact{Node: "h1"}, status.Address{VIP: "10.0.0.1"}},
		} {
			h.mu.Lock()
			h.contact = test.contact
			h.mu.Unlock()
			facts := h.status(t)
			assert.Equal(t, []status.Address{test.want}, counted(facts))
			assert.Len(t, facts.Keys.Members, 1)
		}
	})
}

func TestReady(t *testing.T) {
	runFakeHost(t, fixture.Config(t, "", "10.0.0.1"), nil, func(h *fakeHost) {
		s := h.agent.reporter
		require.ErrorIs(t, s.Ready(context.Background()), errNoState)
		h.keys.Set(fixture.OwnedBy(fixture.OwnerHost, "s2", 5, "10.0.0.1"))
		require.ErrorIs(t, s.Ready(context.Background()), errNoSession)
		h.mu.Lock()
		h.contact = lease.Contact{Session: "s1"}
		h.mu.Unlock()
		require.ErrorIs(t, s.Ready(context.Background()), errNoMember)
		h.keys.Set(fixture.KeysWith(map[string][2]string{"p/.members/h1": {`{"node":"h1","session":"s1"}`, "s1"}}))
		require.NoError(t, s.Ready(context.Background()))
		h.keys.Set(fixture.KeysWith(map[string][2]string{
			"p/.members/h1": {`{"node":"h1","session":"s1","vips":{"10.0.0.1":100},"refused_services":["web"]}`, "s1"},
		}))
		require.EqualError(t, s.Ready(context.Background()), "its ACL token may not read the service of a required check: web")
	})
}

func TestReadyNamesTheCause(t *testing.T) {
	runFakeHost(t, fixture.Config(t, "", "10.0.0.1"), nil, func(h *fakeHost) {
		h.mu.Lock()
		h.contact = lease.Contact{Err: errors.New("tls: bad certificate")}
		h.mu.Unlock()
		require.EqualError(t, h.agent.reporter.Ready(context.Background()), "the keys in Consul have not been read: tls: bad certificate")

		end := time.Now().Add(time.Minute)
		h.agent.reporter.certificate = func() *consul.Certificate { return &consul.Certificate{NotAfter: end} }
		require.ErrorIs(t, h.agent.reporter.Ready(context.Background()), errNoState)
		time.Sleep(2 * time.Minute)
		require.ErrorIs(t, h.agent.reporter.Ready(context.Background()), errExpired)
	})
}

// The loop is reported as stuck if a request to the kernel hangs.
func TestStuckLoops(t *testing.T) {
	runFakeHost(t, fixture.Config(t, "", "10.0.0.1"), func(h *fakeHost) {
		h.onPrioritize = func() { time.Sleep(time.Minute) }
	}, func(h *fakeHost) {
		time.Sleep(time.Hour)
		require.Len(t, h.status(t).Addresses, 1)
		require.Empty(t, h.agent.reporter.stuck())
		h.priority <- 1
		time.Sleep(time.Minute - 2*time.Second)
		require.Equal(t, []string{"agent"}, h.agent.reporter.stuck())
		soon, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		facts, err := h.agent.reporter.Snapshot(soon)
		require.NoError(t, err)
		require.Len(t, facts.Addresses, 1, "as before")
		require.Len(t, facts.Stuck, 1)
		time.Sleep(2 * time.Second)
		require.Empty(t, h.agent.reporter.stuck())
	})
}
