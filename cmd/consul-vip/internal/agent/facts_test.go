package agent

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/fixture"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/telemetry"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/lease"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// facts returns what the metrics show of the agent.
func (h *fakeHost) facts(t *testing.T) *telemetry.Facts {
	t.Helper()
	synctest.Wait()
	f, err := statusOf{h.agent, "1.2.3"}.Facts(context.Background())
	require.NoError(t, err)
	return f
}

// Every series exists from the start, and changes with what it is about.
func TestFacts(t *testing.T) {
	f := &fakeServices{unfit: map[string]string{"web": "no disk"}, asked: map[string]int{}}
	prepare := func(h *fakeHost) { onSegment(h); h.services = f }
	runFakeHost(t, fixture.Config(t, twoChecks, "10.0.0.2", `10.0.0.1 require = ["web", "db"]`), prepare, func(h *fakeHost) {
		time.Sleep(10 * time.Second)
		facts := h.facts(t)
		require.Equal(t, []telemetry.VIP{{Addr: "10.0.0.1"}, {Addr: "10.0.0.2"}}, facts.VIPs)
		assert.Equal(t, map[string]bool{"web": false, "db": true}, facts.Checks)
		assert.Equal(t, map[string]telemetry.Runs{"notify": {Succeeded: 2}}, facts.Hooks)
		assert.Contains(t, facts.Frames, "other_address")
		assert.Contains(t, facts.ConsulErrors, "watch")
		assert.Zero(t, facts.Members)
		assert.Zero(t, facts.Hold)

		h.mu.Lock()
		h.contact = lease.Contact{Session: "s1", Left: 17 * time.Second}
		h.mu.Unlock()
		h.setKeys(fixture.OwnedBy(fixture.OwnerHost, "s2", 5, "10.0.0.1", "10.0.0.2"), map[string]int{"10.0.0.1": 0, "10.0.0.2": 0})
		h.runningChecks()[0].AllMissed.Add(3)
		facts = h.facts(t)
		assert.Equal(t, 17*time.Second, facts.Hold)
		assert.Equal(t, 2, facts.Members)
		assert.Equal(t, map[string]uint64{"h2": 3}, facts.HostCheckMisses)

		h.since(func() { h.refused <- errors.New("vip.hcl:1:1: no") })
		facts = h.facts(t)
		assert.Equal(t, telemetry.Runs{Failed: 1}, facts.Reloads)
		assert.True(t, facts.ReloadFailed)
		assert.Equal(t, "vip.hcl:1:1: no", h.status(t).ReloadFailed)
		h.since(func() { h.reload <- fixture.Config(t, "", "10.0.0.2") })
		facts = h.facts(t)
		assert.Equal(t, telemetry.Runs{Succeeded: 1, Failed: 1}, facts.Reloads)
		assert.False(t, facts.ReloadFailed)
		assert.Len(t, facts.VIPs, 1)
	})
}

// TestCountsOfATenure is the table of how a tenure may begin and end.
func TestCountsOfATenure(t *testing.T) {
	for name, test := range map[string]struct {
		begins tenure
		end    func(f *fakeVIP, stop stopper)
		want   []telemetry.Reason
	}{
		"a stop":      {free, func(_ *fakeVIP, stop stopper) { stopAtOnce(stop) }, []telemetry.Reason{telemetry.Acquired, telemetry.Released}},
		"a lost lock": {free, func(_ *fakeVIP, stop stopper) { stop(lease.End{Kind: lease.LockLost, Reason: lease.ErrLockLost}) }, []telemetry.Reason{telemetry.Acquired, telemetry.Lost}},
		"a conflict":  {free, func(f *fakeVIP, _ stopper) { f.claim(strangerMAC) }, []telemetry.Reason{telemetry.Acquired, telemetry.Conflict}},
		"a handover":  {tenure{previous: leasestate.Record{State: leasestate.RecordHandover, From: "h2"}}, func(_ *fakeVIP, stop stopper) { stopAtOnce(stop) }, []telemetry.Reason{telemetry.Transferred, telemetry.Released}},
		"a dead host": {tenure{victim: &victim{node: "h2"}}, func(_ *fakeVIP, stop stopper) { stopAtOnce(stop) }, []telemetry.Reason{telemetry.HostDead, telemetry.Released}},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeVIP(nil)
			f.serve(t, test.begins, func(stop stopper) {
				fact := f.vip.fact(nil)
				assert.True(t, fact.Owner, name)
				assert.True(t, fact.Candidate, name)
				test.end(f, stop)
			})
			var want [telemetry.Reasons]uint64
			for _, r := range test.want {
				want[r] = 1
			}
			fact := f.vip.fact(nil)
			assert.Equal(t, want, fact.Transitions, name)
			assert.False(t, fact.Owner, name)
		})
	}
}

// An address that a stranger has is nobody's, and one that is pinned elsewhere is not for us. A host
// that is no member gets none.
func TestFactsOfTheKeys(t *testing.T) {
	f := newFakeVIP(nil)
	node := f.vip.locks.Node()
	contested := leasestate.Record{State: leasestate.RecordContested, Node: "h2", Contested: &leasestate.Contested{MAC: "02:00:00:00:00:99"}}
	lock := [2]string{string(contested.Encode())}
	member := [2]string{string(leasestate.Member{Node: node, Session: "s1", VIPs: map[string]int{"10.77.0.100": 100}}.Encode()), "s1"}
	for _, test := range []struct {
		keys                 map[string][2]string
		contested, candidate bool
	}{
		{map[string][2]string{"p/10.77.0.100/.lock": lock, "p/.members/" + node: member}, true, true},
		{map[string][2]string{"p/10.77.0.100/.lock": lock}, true, false},
		{map[string][2]string{"p/10.77.0.100/pin": {"h2"}, "p/.members/" + node: member}, false, false},
	} {
		fact := f.vip.fact(fixture.KeysWith(test.keys))
		assert.Equal(t, test.contested, fact.Contested, test.keys)
		assert.Equal(t, test.candidate, fact.Candidate, test.keys)
	}
}

// The keys of the time before Consul went away are no news: without a session this host takes nothing.
func TestFactsWithoutASession(t *testing.T) {
	runFakeHost(t, fixture.Config(t, "", "10.0.0.1"), nil, func(h *fakeHost) {
		contested := leasestate.Record{State: leasestate.RecordContested, Contested: &leasestate.Contested{MAC: "02:00:00:00:00:99"}}
		member := leasestate.Member{Node: h.Node(), Session: "s1", VIPs: map[string]int{"10.0.0.1": 100}}
		h.setKeys(fixture.KeysWith(map[string][2]string{
			"p/10.0.0.1/.lock": {string(contested.Encode())}, "p/.members/" + h.Node(): {string(member.Encode()), "s1"},
		}), nil)
		for _, test := range []struct {
			contact lease.Contact
			want    telemetry.VIP
		}{
			{lease.Contact{Session: "s1", Left: time.Second}, telemetry.VIP{Addr: "10.0.0.1", Candidate: true, Contested: true}},
			{lease.Contact{}, telemetry.VIP{Addr: "10.0.0.1"}},
		} {
			h.mu.Lock()
			h.contact = test.contact
			h.mu.Unlock()
			facts := h.facts(t)
			assert.Equal(t, []telemetry.VIP{test.want}, facts.VIPs)
			assert.Equal(t, 1, facts.Members)
		}
	})
}

func TestReady(t *testing.T) {
	runFakeHost(t, fixture.Config(t, "", "10.0.0.1"), nil, func(h *fakeHost) {
		s := statusOf{h.agent, ""}
		require.ErrorIs(t, s.Ready(), errNoState)
		h.keys.Set(fixture.OwnedBy(fixture.OwnerHost, "s2", 5, "10.0.0.1"))
		require.ErrorIs(t, s.Ready(), errNoSession)
		h.mu.Lock()
		h.contact = lease.Contact{Session: "s1"}
		h.mu.Unlock()
		require.NoError(t, s.Ready())
	})
}

// A kernel that does not answer an owner is found, and so is one that does not answer the
// loop.
func TestStuckLoops(t *testing.T) {
	release := make(chan struct{})
	synctest.Test(t, func(t *testing.T) {
		release = make(chan struct{})
		f := newFakeVIP(nil)
		f.vip.alive = f.vip.loops.Add("vip 10.77.0.100")
		f.serve(t, free, func(stop stopper) {
			time.Sleep(10 * time.Minute)
			require.Empty(t, f.vip.loops.Stuck())
			f.mu.Lock()
			f.onRefresh = func() { <-release }
			f.mu.Unlock()
			time.Sleep(time.Minute)
			require.Len(t, f.vip.loops.Stuck(), 1)
			require.Equal(t, "vip 10.77.0.100", f.vip.loops.Stuck()[0].Name)
			f.mu.Lock()
			f.onRefresh = nil
			f.mu.Unlock()
			close(release)
			synctest.Wait()
			stopAtOnce(stop)
		})
		require.Empty(t, f.vip.loops.Stuck())
	})
	runFakeHost(t, fixture.Config(t, "", "10.0.0.1"), func(h *fakeHost) {
		h.onPrioritize = func() { time.Sleep(time.Minute) }
	}, func(h *fakeHost) {
		time.Sleep(time.Hour)
		require.Len(t, h.facts(t).VIPs, 1)
		require.Empty(t, h.agent.stuck())
		h.priority <- 1
		time.Sleep(time.Minute - 2*time.Second)
		require.Equal(t, []string{"agent"}, h.agent.stuck())
		soon, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		facts, err := statusOf{h.agent, ""}.Facts(soon)
		require.NoError(t, err)
		require.Len(t, facts.VIPs, 1, "as before")
		require.Equal(t, 1, facts.Stuck)
		time.Sleep(2 * time.Second)
		require.Empty(t, h.agent.stuck())
	})
}

// While Consul has to say whose the lock is, the address waits, however long that takes.
func TestWaitingForConsulIsNotStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(func(c *config.VIP) { c.OnConflict = config.ConflictContend })
		f.vip.alive = f.vip.loops.Add("vip")
		f.keys = fixture.KeysWith(map[string][2]string{"p/.members/h2": {`{"node":"h2","links":[{"interface":"eth0","macs":["` + strangerMAC.String() + `"]}]}`, "s2"}})
		f.serve(t, free, func(stop stopper) {
			f.silent.Store(true)
			f.claim(strangerMAC)
			time.Sleep(10 * time.Minute)
			require.Empty(t, f.vip.loops.Stuck())
			stopAtOnce(stop)
		})
	})
}
