package deploy

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/nomad/api"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// keysOf returns the keys of members, given by the fields of their values. h1 serves some addresses, each as ADDRESS or ADDRESS=SERVICE.
func keysOf(members map[string]string, served ...string) *kv.State {
	keys := map[string][2]string{}
	for node, fields := range members {
		keys["p/.members/"+node] = [2]string{fmt.Sprintf(`{"node":%q,"session":"s",%s}`, node, fields), "s"}
	}
	for _, text := range served {
		name, service, _ := strings.Cut(text, "=")
		keys["p/"+name+"/.lock"] = [2]string{fmt.Sprintf(`{"state":"held","node":"h1","session":"s","service":%q}`, service), "s"}
	}
	return fixture.KeysWith(keys)
}

func TestFallback(t *testing.T) {
	for name, tt := range map[string]struct {
		versions string // the current one first
		working  []uint64
		want     int // -1 for none
	}{
		"the current one has passed":                  {"passed held passed", []uint64{2}, 2},
		"an update was abandoned":                     {"held passed", []uint64{0, 1}, 0},
		"two were":                                    {"held held passed", []uint64{1, 2}, 0},
		"the first run has failed":                    {"held", []uint64{0}, -1},
		"a job from nomad job run works on some host": {"plain passed", []uint64{1}, 1},
		"such a job works nowhere":                    {"plain passed", []uint64{0}, 0},
		"the job was stopped":                         {"held stopped passed", nil, -1},
	} {
		kinds := strings.Fields(tt.versions)
		var all versions
		for i, kind := range kinds {
			job := printed("")
			if kind == "held" {
				job = heldCopy(job, 0, true)
			}
			job.Version = new(uint64(len(kinds) - 1 - i))
			job.Stop = new(kind == "stopped")
			job.Stable = new(kind == "passed" || kind == "stopped") // Nomad copies the mark
			all = append(all, job)
		}
		got := -1
		if job := all.fallback(tt.working); job != nil {
			got = int(*job.Version)
		}
		assert.Equal(t, tt.want, got, name)
	}
}

func TestTrial(t *testing.T) {
	errLate := errors.New("not ready")
	var (
		pending  = sighting{fault: errLate}
		starting = sighting{started: true, fault: errLate}
		checking = sighting{started: true, joined: true, fault: errLate}
		well     = sighting{started: true, joined: true}
	)
	down := sighting{started: true, joined: true, fault: errLate, down: true}
	undiscovered := down
	undiscovered.pooled = true
	exiting := func(s int) sighting { return sighting{started: true, joined: true, exits: uint64(s / 2)} }
	for name, tt := range map[string]struct {
		at             func(second int) sighting
		patient, hasty int // the second of the verdict
		fault          error
	}{
		"well from the start":    {func(int) sighting { return well }, 3, 3, nil},
		"ready late":             {func(s int) sighting { return pick(s < 10, checking, well) }, 10, 10, nil},
		"a slow process":         {func(s int) sighting { return pick(s < 10, starting, well) }, 13, 13, nil},
		"a slow pull":            {func(s int) sighting { return pick(s < 200, pending, well) }, 203, 203, nil},
		"never started":          {func(int) sighting { return pending }, 301, 301, errLate},
		"never ready":            {func(int) sighting { return checking }, 19, 19, errLate},
		"well by inheritance":    {func(s int) sighting { return pick(s < 3, well, checking) }, 19, 19, errLate},
		"failed for good":        {func(int) sighting { return sighting{ended: true, fault: errLate} }, 0, 0, errLate},
		"one exit":               {func(s int) sighting { return exiting(min(s, 2)) }, 5, 5, nil},
		"an exit every 2 s":      {exiting, 19, 4, errUnsteady},
		"an address is down":     {func(int) sighting { return down }, 19, 3, errLate},
		"down until checks rise": {func(s int) sighting { return pick(s < 3, down, well) }, 3, 3, nil},
		"a pool's is down":       {func(s int) sighting { return pick(s < 4, checking, undiscovered) }, 19, 7, errLate},
		"its service is new":     {func(s int) sighting { return pick(s < 3, checking, pick(s < 5, undiscovered, well)) }, 5, 5, nil},
		"down for one look":      {func(s int) sighting { return pick(s == 5, down, checking) }, 19, 19, errLate},
	} {
		for hasty, want := range map[bool]int{false: tt.patient, true: tt.hasty} {
			var (
				trial  trial
				fault  error
				second = -1
			)
			for !trial.over {
				second++
				fault = trial.see(tt.at(second), time.Unix(int64(second), 0), limits{checks: 3 * time.Second, verdict: 18 * time.Second}, hasty)
			}
			assert.Equal(t, want, second, "%s, hasty: %t", name, hasty)
			assert.Equal(t, tt.fault, fault, "%s, hasty: %t", name, hasty)
		}
	}
}

func pick[T any](first bool, a, b T) T {
	if first {
		return a
	}
	return b
}

func TestDemand(t *testing.T) {
	var (
		nothing = demand{}
		turn    = demand{turn: true}
		plain   = demand{trial: true}
	)
	strict := func(c consequence) demand { return demand{trial: true, hasty: true, newHooks: true, onFault: c} }
	fails := func(fault error, c consequence) demand { return demand{fault: fault, onFault: c} }
	always := func(fault error) [4]demand {
		return [4]demand{fails(fault, halts), fails(fault, warned), fails(fault, noted), fails(fault, noted)}
	}
	for name, tt := range map[string]struct {
		situation
		want [4]demand // in an update, a forced update, a revert and a take-back
	}{
		"a new agent":        {situation{standing: updated, hadAgent: true, replaced: true}, [4]demand{strict(halts), strict(warned), plain, {trial: true, allFit: true}}},
		"an agent that runs": {situation{standing: updated, hadAgent: true}, [4]demand{strict(halts), strict(warned), nothing, nothing}},
		"a first agent":      {situation{standing: updated, replaced: true}, [4]demand{strict(noted), strict(noted), nothing, nothing}},
		"a judged agent":     {situation{standing: updated, hadAgent: true, replaced: true, judged: true}, [4]demand{}},
		"an old agent":       {situation{standing: outdated, hadAgent: true}, [4]demand{turn, turn, turn, turn}},

		"off since before":     {situation{standing: off, hadAgent: true}, [4]demand{}},
		"off during its trial": {situation{standing: off, hadAgent: true, replaced: true}, always(errCutOff)},
		"off after its trial":  {situation{standing: off, hadAgent: true, replaced: true, judged: true}, [4]demand{}},

		"not placed yet":    {situation{standing: absent, hadAgent: true}, [4]demand{}},
		"not placed":        {situation{standing: absent, hadAgent: true, overdue: true}, always(errUnplaced)},
		"never placed":      {situation{standing: absent, overdue: true}, [4]demand{}},
		"excluded by force": {situation{standing: absent, hadAgent: true, excluded: true, overdue: true}, [4]demand{2: fails(errUnplaced, noted), 3: fails(errUnplaced, noted)}},

		"ineligible":          {situation{standing: skipped, hadAgent: true}, [4]demand{fails(errIneligible, halts), fails(errIneligible, warned)}},
		"ineligible by force": {situation{standing: skipped, hadAgent: true, excluded: true}, [4]demand{}},
	} {
		for i, p := range []purpose{update, forcedUpdate, revert, takeBack} {
			assert.Equal(t, tt.want[i], demandOf(p, tt.situation), "%s, purpose %d", name, p)
		}
	}
}

func TestHarmOfAnUnfinishedUpdate(t *testing.T) {
	const (
		fit     = `"vips":{"10.0.0.1":100}`
		notFit  = `"vips":{"10.0.0.1":2102},"unfit":{"dead":["10.0.0.1"]}`
		unable  = `"ineligible":{"dead":["10.0.0.1"]}`
		replica = unable + `,"meanings":{"dead":{"kind":"not-passing","declined":true,"declined_by":"http"}}`
		another = `"vips":{"10.0.0.1":100,"10.0.0.2":100}`
	)
	for name, tt := range map[string]struct {
		h1, h2, h3 string // h1 holds the address
		updated    string
		harms      bool
	}{
		"all are fit":                   {fit, fit, fit, "h2", false},
		"the updated host is not fit":   {fit, notFit, fit, "h2", true},
		"it cannot take the address":    {fit, unable, fit, "h2", true},
		"a replica is updated":          {fit, notFit, notFit, "h2", false},
		"all replicas are updated":      {fit, replica, replica, "h2 h3", false},
		"the primary is updated":        {fit, notFit, notFit, "h1 h2", false},
		"the primary is harmed":         {notFit, notFit, notFit, "h1", true},
		"the service was dead before":   {notFit, notFit, notFit, "h2", false},
		"all are updated and harmed":    {notFit, notFit, notFit, "h1 h2 h3", true},
		"the update removes an address": {another, fit, another, "h2", false},
	} {
		u := unfinished{updated: strings.Fields(tt.updated)}
		u.untouched = slices.DeleteFunc(slices.Clone(hosts), func(h string) bool { return slices.Contains(u.updated, h) })
		keys := keysOf(map[string]string{"h1": tt.h1, "h2": tt.h2, "h3": tt.h3}, address)
		assert.Equal(t, tt.harms, u.harms(fixture.Config(t, "", address), keys), name)
	}
}

// fixedCluster is a Consul that never changes. The service shop asks for the address, and is healthy on some nodes.
type fixedCluster struct {
	Cluster
	keys    *kv.State
	healthy []string
}

func (c fixedCluster) Keys(context.Context) (*kv.State, error) { return c.keys, nil }

func (c fixedCluster) HealthyInstances(context.Context, string) (instances []consul.CatalogInstance, _ error) {
	for _, node := range c.healthy {
		instances = append(instances, consul.CatalogInstance{Node: node, Tags: []string{config.AddressTag + address}})
	}
	return instances, nil
}

const (
	poolOfAddress = `pool "p" { addresses = ["10.0.0.1"] }`
	forShop       = `"services":{"shop":["10.0.0.1"]}`
)

func TestHarmOfAnUnfinishedUpdateToAPool(t *testing.T) {
	const (
		fit    = forShop + `,"vips":{"10.0.0.1":100}`
		notFit = forShop + `,"vips":{"10.0.0.1":2102},"unfit":{"dead":["10.0.0.1"]}`
		absent = `"vips":{}`
	)
	for name, tt := range map[string]struct {
		h1, h2, h3       string // h1 holds the address
		healthy, updated string
		harms            bool
	}{
		"the updated host has no instance":    {fit, absent, fit, "h1 h3", "h2", false},
		"its instance is not healthy":         {fit, notFit, fit, "h1 h3", "h2", false},
		"the service is healthy nowhere":      {notFit, notFit, notFit, "", "h1", false},
		"the updated host ignores its tag":    {fit, absent, fit, "h1 h2 h3", "h2", true},
		"and an untouched host has none":      {fit, absent, absent, "h1 h2", "h2", true},
		"the only instance's host is not fit": {notFit, absent, absent, "h1", "h1", true},
	} {
		keys := keysOf(map[string]string{"h1": tt.h1, "h2": tt.h2, "h3": tt.h3}, address+"=shop")
		instances, err := newCatalog(fixedCluster{healthy: strings.Fields(tt.healthy)}).hostsOfPools(t.Context(), keys)
		require.NoError(t, err)
		u := unfinished{updated: []string{tt.updated}, instances: instances}
		u.untouched = slices.DeleteFunc(slices.Clone(hosts), func(h string) bool { return h == tt.updated })
		assert.Equal(t, tt.harms, u.harms(fixture.Config(t, poolOfAddress), keys), name)
	}
}

// To restore all hosts together may cost the other addresses their owners, and does not start a team's service.
func TestStoppedServiceDoesNotRushARevert(t *testing.T) {
	before := keysOf(map[string]string{"h1": forShop + `,"vips":{"10.0.0.1":100}`}, address+"=shop")
	now := keysOf(map[string]string{"h1": `"vips":{}`})
	for healthy, lost := range map[string]bool{"": false, "h1": true} {
		u := &Update{Config: fixture.Config(t, poolOfAddress), Consul: fixedCluster{keys: now, healthy: strings.Fields(healthy)}}
		r := rollout{Update: u, before: &survey{keys: before}}
		assert.Equal(t, lost, r.newView().ownerLost(t.Context()), "healthy on %q", healthy)
	}
}

// The longer wait for the address of a pool must not prolong the outage of another address.
func TestAddressOfAVIPBlockEndsATrialFirst(t *testing.T) {
	const (
		other  = "10.0.0.2"
		fit    = forShop + `,"vips":{"10.0.0.1":100,"10.0.0.2":100}`
		harmed = forShop + `,"ineligible":{"dead":["10.0.0.1","10.0.0.2"]}`
	)
	now := fixedCluster{keys: keysOf(map[string]string{"h1": harmed}), healthy: []string{"h1"}}
	u := &Update{Config: fixture.Config(t, poolOfAddress, other), Consul: now}
	h1 := client{host: host{id: "1", name: "h1"}, alloc: new(api.AllocationListStub)}
	for blamed, served := range map[string][]string{address: {address + "=shop"}, other: {address + "=shop", other}} {
		before := &survey{keys: keysOf(map[string]string{"h1": fit}, served...), clients: map[string]client{h1.id: h1}}
		r := rollout{Update: u, before: before}
		s := r.newView().compare(t.Context(), h1, demand{})
		assert.True(t, s.down, served)
		assert.Equal(t, blamed == address, s.pooled, served)
		assert.ErrorContains(t, s.fault, blamed, served)
	}
}

// The operator cannot correct a team's tag, so only a vip block fails each run until it is corrected.
func TestAddressWithoutAnInterfaceFailsLaterRuns(t *testing.T) {
	const unusable = `"ineligible":{"why":["10.0.0.1"]},"meanings":{"why":{"kind":"no-interface"}}`
	for name, tt := range map[string]struct {
		cfg    *config.Config
		member string
		fails  bool
	}{
		"a vip block": {fixture.Config(t, "", address), unusable, true},
		"a tag":       {fixture.Config(t, poolOfAddress), forShop + "," + unusable, false},
	} {
		keys := keysOf(map[string]string{"h1": tt.member})
		u := Update{Config: tt.cfg, Consul: fixedCluster{keys: keys, healthy: []string{"h1"}}}
		o, err := u.owners(t.Context(), &survey{keys: keys, fallback: printed("")})
		require.NoError(t, err, name)
		assert.Equal(t, tt.fails, o.unexcused != nil, name)
		assert.Equal(t, !tt.fails, o.excused != nil, name)
	}
}

func TestNewHooks(t *testing.T) {
	old := []config.Hook{{Name: "same", Command: []string{"a"}}, {Name: "other command", Command: []string{"a"}}, {Name: "gone"}}
	now := []config.Hook{{Name: "same", Command: []string{"a"}, Timeout: time.Minute}, {Name: "other command", Command: []string{"a", "b"}}, {Name: "added"}}
	assert.Equal(t, []string{"other command", "added"}, newHooks(old, now))
}

func TestAddressesOfAJobWithoutAgents(t *testing.T) {
	c := compare(fixture.Config(t, "", "10.0.0.1"), fixture.Config(t, "", "10.0.0.1", "10.0.0.2"), keysOf(nil), nil, nil)
	assert.Equal(t, []string{"- 10.0.0.2"}, c.lines())
	assert.Len(t, c.objections(), 1)
}

func TestChanges(t *testing.T) {
	keys := keysOf(map[string]string{
		"h1": `"vips":{"10.0.0.1":100,"10.0.0.20":100},"ineligible":{"no such interface":["10.9.0.1"]},"meanings":{"no such interface":{"kind":"no-interface"}},` +
			`"services":{"shop":["10.0.0.20"]},` +
			`"pools":{"defined":[{"name":"p","addresses":["10.0.0.20-10.0.0.29"]}]}`,
		"systemd": `"vips":{"10.0.0.99":100}`,
	}, "10.0.0.1", "10.0.0.20=shop")
	const (
		one    = "vip \"10.0.0.1\" {}\n"
		two    = "vip \"10.0.0.2\" {}\n"
		unused = "vip \"10.9.0.1\" {}\n"
	)
	pool := func(addresses, service string) string {
		return fmt.Sprintf("pool \"p\" {\naddresses = [%q]\nservices = [%q]\n}\n", addresses, service)
	}
	same := pool("10.0.0.20-10.0.0.29", "*")
	for name, tt := range map[string]struct{ config, remove, lines, refusals string }{
		"nothing":                 {one + unused + same, "", "No address comes or goes.", ""},
		"an address comes":        {one + two + unused + same, "", "+ 10.0.0.2", ""},
		"a typo is undone":        {one + two + same, "", "+ 10.0.0.2; - 10.9.0.1", ""},
		"a served one goes":       {unused + same, "", "- 10.0.0.1, which h1 serves", "lacks"},
		"with -remove":            {unused + same, "10.0.0.1", "- 10.0.0.1, which h1 serves", ""},
		"a typo with -remove":     {two + unused + same, "10.0.0.1", "+ 10.0.0.2; - 10.0.0.1, which h1 serves", "both"},
		"it only falls in a pool": {unused + pool("10.0.0.1-10.0.0.29", "*"), "", "+ 10.0.0.1-10.0.0.29 in a pool; - 10.0.0.20-10.0.0.29 in a pool; - 10.0.0.1, which h1 serves", "lacks both"},
		"a pool loses a service":  {one + unused + pool("10.0.0.20-10.0.0.29", "blog"), "", "- 10.0.0.20, which h1 serves", "lacks"},
		"a pool is narrowed":      {one + unused + pool("10.0.0.21-10.0.0.29", "*"), "10.0.0.20", "+ 10.0.0.21-10.0.0.29 in a pool; - 10.0.0.20-10.0.0.29 in a pool; - 10.0.0.20, which h1 serves", ""},
		"a pool is mistyped":      {one + unused + pool("10.1.0.20-10.1.0.29", "*"), "10.0.0.20", "+ 10.1.0.20-10.1.0.29 in a pool; - 10.0.0.20-10.0.0.29 in a pool; - 10.0.0.20, which h1 serves", "both"},
	} {
		c := compare(fixture.Config(t, tt.config), nil, keys, []string{"h1"}, strings.Fields(tt.remove))
		assert.Equal(t, tt.lines, strings.Join(c.lines(), "; "), name)
		var refusals []string
		for _, o := range c.objections() {
			refusals = append(refusals, map[bool]string{true: "lacks", false: "both"}[o.firm])
		}
		assert.Equal(t, tt.refusals, strings.Join(refusals, " "), name)
	}
}

func TestPoolsOfSeveralMembersAreShownOnce(t *testing.T) {
	const member = `"pools":{"defined":[{"name":"p","addresses":["10.0.0.20-10.0.0.29"]}]}`
	keys := keysOf(map[string]string{"h1": member, "h2": member})
	assert.Equal(t, []string{"+ 10.0.0.1", "- 10.0.0.20-10.0.0.29 in a pool"}, compare(fixture.Config(t, "", address), nil, keys, []string{"h1", "h2"}, nil).lines())
}

func TestMemberOfAClient(t *testing.T) {
	keys := keysOf(map[string]string{
		"edge": `"consul_agent":{"node":"a.example.com"}`,
		"b":    `"links":[{"addrs":["10.0.0.12/24"]}]`,
		"c":    `"consul_agent":{"node":"c"}`,
	})
	for want, c := range map[string]host{
		"edge": {name: "c", consulNode: "a.example.com"},
		"b":    {name: "nomad-b", address: netip.MustParseAddr("10.0.0.12")},
		"c":    {name: "c"},
		"":     {name: "d", consulNode: "d"},
	} {
		assert.Equal(t, want, c.member(keys))
	}
}

func TestWhyAnAgentIsNotReady(t *testing.T) {
	const (
		started = `{"@level":"info","@message":"consul-vip started"}` + "\n"
		warning = `{"@level":"warn","@message":"cannot ask Nomad","reason":"unrelated"}` + "\n"
		stopped = `{"@level":"error","@message":"consul-vip stopped","reason":"another agent runs"}` + "\n"
	)
	exited := &api.TaskState{Restarts: 1, Events: []*api.TaskEvent{{Type: api.TaskTerminated, ExitCode: 1, DisplayMessage: "Exit Code: 1"}, {Type: api.TaskRestarting}}}
	killed := &api.TaskState{Restarts: 1, Events: []*api.TaskEvent{{Type: api.TaskTerminated, ExitCode: 137, Signal: 9, DisplayMessage: "OOM Killed"}}}
	refuses := api.AllocCheckStatus{Status: checkFailure, StatusCode: 503, Output: "no session in Consul\n"}
	for _, tt := range []struct {
		readiness
		log, want string
	}{
		{readiness{task: exited}, started + stopped + started + warning, "has an agent that exits: another agent runs"},
		{readiness{task: exited}, "consul-vip: reading the token: no such file\n" + started, "has an agent that exits: reading the token: no such file"},
		{readiness{task: exited}, started + warning, "has an agent that exits: Exit Code: 1"},
		{readiness{task: killed}, stopped, "has an agent that exits: OOM Killed"},
		{readiness{task: exited, check: refuses}, stopped, "is not ready: no session in Consul"},
		{readiness{task: new(api.TaskState)}, "", "has not started the agent"},
	} {
		if !tt.exitsByItself() {
			tt.log = ""
		}
		assert.EqualError(t, tt.why(tt.log), tt.want)
	}
}

func TestWayBack(t *testing.T) {
	fallback := &api.Job{Version: new(uint64(3))}
	for name, test := range map[string]struct {
		current  change
		held     bool
		fallback *api.Job
		want     wayBack
	}{
		"a bad update":                 {change{version: 4}, true, fallback, revertToFallback},
		"a bad first version":          {change{version: 0}, true, nil, noFallback},
		"an unchanged job":             {change{version: 4}, false, fallback, nothingChanged},
		"an unchanged first version":   {change{version: 0}, false, nil, nothingChanged},
		"the fallback runs already":    {change{version: 3}, true, fallback, nothingChanged},
		"reverted by Nomad":            {change{version: 5, byNomad: errStalled}, true, fallback, followNomad},
		"replaced by another operator": {change{version: 5, byOthers: true}, true, fallback, leaveToOthers},
	} {
		assert.Equal(t, test.want, wayBackFrom(test.current, test.held, test.fallback), name)
	}
}
