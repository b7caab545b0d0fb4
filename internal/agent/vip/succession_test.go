package vip

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/lease"
	"github.com/consul-vip/consul-vip/lease/kv"
)

func TestNewSuccession(t *testing.T) {
	held := &lease.Acquisition{Previous: crashed.previous, Before: crashed.before}
	got := newSuccession(nil, held, nil)
	assert.Equal(t, crashed.before, got.before)
	assert.Equal(t, []any{"previous_owner", "h2", "record", "held"}, got.fields())
	assert.Equal(t, []any{"transferred_by", "h2", "record", "handover"}, transferred.fields())
	assert.Nil(t, unknown.fields())
}

func TestPreviousNode(t *testing.T) {
	for name, test := range map[string]struct {
		succession succession
		want       string
	}{
		"unknown":     {succession{}, ""},
		"transferred": {succession{previous: kv.Record{State: kv.RecordHandover, From: "h2", Node: "h1"}}, "h2"},
		"released":    {succession{previous: kv.Record{State: kv.RecordReleased, Node: "h2"}}, "h2"},
		"taken":       {succession{previous: kv.Record{State: kv.RecordHeld, Node: "h2"}, victim: &victim{node: "h2"}}, "h2"},
	} {
		t.Run(name, func(t *testing.T) { assert.Equal(t, test.want, test.succession.previousNode()) })
	}
}

func TestRemainingOwners(t *testing.T) {
	type owners = []kv.Before
	h4 := kv.Before{Node: "h4"}
	facts := takeoverFacts{previous: kv.Record{From: "h2", Silent: owners{h4}}, before: owners{h2, h3}}
	for release, want := range map[releaseKind][2]owners{
		notReleased:     {{h2, h3}, {h4}},
		releasedOnReady: {{h3}, {h4}},
		releasedEarly:   {{h3, h4}, nil},
	} {
		d := decide(facts, release)
		assert.Equal(t, want, [2]owners{d.owners, d.silent}, release)
	}
}

func TestDecide(t *testing.T) {
	type owners = []kv.Before
	for name, test := range map[string]struct {
		before                    owners
		vacant, contested, stolen bool
		want                      owners
		needed                    need
	}{
		"released":           {needed: needNothing},
		"released long ago":  {vacant: true, want: owners{{}}, needed: needProof},
		"contested":          {contested: true, needed: needProof},
		"crashed":            {before: owners{h2}, want: owners{h2}, needed: needProof},
		"crashed long ago":   {before: owners{h2}, vacant: true, want: owners{h2, {}}, needed: needProof},
		"unknown and vacant": {before: owners{{}}, vacant: true, want: owners{{}}, needed: needProof},
		"stolen":             {before: owners{h2}, stolen: true, want: owners{h2}, needed: needMiss},
	} {
		facts := takeoverFacts{before: test.before, vacant: test.vacant, contested: test.contested, stolen: test.stolen}
		d := decide(facts, notReleased)
		assert.Equal(t, test.want, d.probed, name)
		assert.Equal(t, test.needed, d.needs, name)
	}
}

// Under max_arp_rate every handover is released early, and a proof takes seconds.
func TestALapsedKeeperNeedsNoProofInAHandover(t *testing.T) {
	recent, lapsed := kv.Before{Node: "h3", Keep: "03"}, kv.Before{Node: "h4", Keep: "04", Lapsed: true}
	facts := takeoverFacts{previous: kv.Record{From: "h2", Silent: []kv.Before{recent, lapsed}}}
	d := decide(facts, releasedEarly)
	assert.Equal(t, []kv.Before{recent}, d.owners)
	assert.Equal(t, []kv.Before{lapsed}, d.silent, "later records still name it")
}

// Without "keep" the record would not name that host any more, and a proof takes a whole TTL if the witness has died.
func TestALapsedKeeperNeedsNoProofAfterARelease(t *testing.T) {
	recent, lapsed := kv.Before{Node: "h3", Keep: "03"}, kv.Before{Node: "h4", Keep: "04", Lapsed: true}
	both, released := []kv.Before{recent, lapsed}, kv.Record{State: kv.RecordReleased}
	for name, test := range map[string]struct {
		facts          takeoverFacts
		before, silent []kv.Before
	}{
		"released":               {takeoverFacts{previous: released, before: both}, both[:1], both[1:]},
		"released long ago":      {takeoverFacts{previous: released, before: both, vacant: true}, both, nil},
		"contested":              {takeoverFacts{previous: released, before: both, contested: true}, both, nil},
		"an unfinished takeover": {takeoverFacts{previous: kv.Record{State: kv.RecordHeld}, before: both}, both, nil},
	} {
		d := decide(test.facts, notReleased)
		assert.Equal(t, test.before, d.owners, name)
		assert.Equal(t, test.silent, d.silent, name)
	}
}

func TestASilentKeeperNeedsAProofUnlessTheOwnerReleases(t *testing.T) {
	type owners = []kv.Before
	keeper := kv.Before{Node: "h4", Keep: "04", Lapsed: true}
	for name, test := range map[string]struct {
		facts          takeoverFacts
		release        releaseKind
		probed, silent owners
		needed         need
	}{
		"lost session":        {takeoverFacts{}, notReleased, owners{h2, keeper}, owners{h3}, needProof},
		"vacant":              {takeoverFacts{vacant: true}, notReleased, owners{h2, keeper, {}}, owners{h3}, needProof},
		"steal":               {takeoverFacts{stolen: true}, notReleased, owners{h2, keeper}, owners{h3}, needProof},
		"steal under the cap": {takeoverFacts{stolen: true, capped: true}, notReleased, owners{h2, keeper}, owners{h3}, needMiss},
		"steal with failover": {takeoverFacts{stolen: true, askedAll: true}, notReleased, owners{h2}, owners{h3, keeper}, needMiss},
		"scrapped host":       {takeoverFacts{stolen: true, departed: owners{keeper}}, notReleased, owners{h2}, owners{h3, keeper}, needMiss},
		"handover":            {takeoverFacts{}, releasedOnReady, owners{}, owners{h3, keeper}, needNothing},
	} {
		test.facts.previous, test.facts.before = kv.Record{From: "h2", Silent: owners{h3, keeper}}, owners{h2}
		d := decide(test.facts, test.release)
		assert.Equal(t, test.probed, d.probed, name)
		assert.Equal(t, test.silent, d.silent, name)
		assert.Equal(t, test.needed, d.needs, name)
	}
}

func TestDeparted(t *testing.T) {
	silent := []kv.Before{{Node: "member"}, {Node: "no session"}, {Node: "key deleted"}, {Node: "forgotten"}}
	keys := &kv.State{
		Members: map[string]kv.Member{"member": {Session: "s"}},
		Former:  map[string]kv.Former{"no session": {Index: 7}, "key deleted": {}},
	}
	assert.Equal(t, silent[2:], departed(silent, keys, config.TakeoverProbe))
	assert.Empty(t, departed(silent, keys, config.TakeoverStrict))
	keys.Filtered = true
	assert.Empty(t, departed(silent, keys, config.TakeoverProbe), "the token may hide their keys")
}

func TestASuccessorNeedsNoProofAgainstItself(t *testing.T) {
	silent := []kv.Before{{Node: "h1"}, h3}
	facts := takeoverFacts{previous: kv.Record{State: kv.RecordHandover, From: "h2", Node: "h1", Silent: silent}}
	assert.Equal(t, silent[1:], decide(facts, releasedEarly).probed)
}
