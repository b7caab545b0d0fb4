package kv

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
)

// Operators' scripts and older agents read this JSON: names, values and the
// order of the fields stay as they are.
func TestRecordAsJSON(t *testing.T) {
	at := time.Date(2026, 11, 22, 5, 11, 37, 0, time.UTC)
	owner := Owner{Interface: "eth0", MAC: "06:a4:92:26:13:30", AllocID: "a"}
	for name, test := range map[string]struct {
		record Record
		json   string
	}{
		"held": {
			Record{State: RecordHeld, Node: "h1", Owner: owner, Since: &at, Session: "s1", TTL: "30s", Version: "v"},
			`{"state":"held","node":"h1","interface":"eth0","mac":"06:a4:92:26:13:30","alloc_id":"a","since":"2026-11-22T05:11:37Z","session":"s1","ttl":"30s","version":"v"}`,
		},
		"handover": {
			Record{State: RecordHandover, From: "h1", Node: "h2", Owner: owner, Session: "s2", TTL: "30s"},
			`{"state":"handover","from":"h1","node":"h2","interface":"eth0","mac":"06:a4:92:26:13:30","alloc_id":"a","session":"s2","ttl":"30s"}`,
		},
		"held, not bound yet": {
			Record{State: RecordHeld, Node: "h2", Session: "s2", Before: []Before{{Node: "h1", Owner: owner, TTL: "30s"}, {}}},
			`{"state":"held","node":"h2","session":"s2","before":[{"node":"h1","interface":"eth0","mac":"06:a4:92:26:13:30","alloc_id":"a","ttl":"30s"},{}]}`,
		},
		"contested": {
			Record{State: RecordContested, Node: "h1", At: &at, Reason: "a claim", Contested: &Contested{MAC: "02:00:00:00:00:66", By: "h1", Tries: 2, Since: at, At: at}},
			`{"state":"contested","node":"h1","at":"2026-11-22T05:11:37Z","reason":"a claim","contested":{"mac":"02:00:00:00:00:66","by":"h1","tries":2,"since":"2026-11-22T05:11:37Z","at":"2026-11-22T05:11:37Z"}}`,
		},
		"forwarded": {
			Record{State: RecordHandover, From: "h1", Node: "h3", Session: "s3", Hops: 1},
			`{"state":"handover","from":"h1","node":"h3","session":"s3","hops":1}`,
		},
		"handover with a nonce": {
			Record{State: RecordHandover, From: "h1", Node: "h3", Session: "s3", Nonce: "0123456789ab"},
			`{"state":"handover","from":"h1","node":"h3","session":"s3","nonce":"0123456789ab"}`,
		},
		"taken": {
			Record{State: RecordHeld, Node: "h2", Session: "s2", Reason: ReasonHostDead, Before: []Before{{Node: "h1", Owner: owner, TTL: "30s"}}, TookFrom: "h1"},
			`{"state":"held","node":"h2","session":"s2","reason":"host-dead","before":[{"node":"h1","interface":"eth0","mac":"06:a4:92:26:13:30","alloc_id":"a","ttl":"30s"}],"took_from":"h1"}`,
		},
		"released": {
			Record{State: RecordReleased, Node: "h1", At: &at, Reason: `stopped by signal: "terminated"`, Cause: "stop", Fact: cause.Signal},
			`{"state":"released","node":"h1","at":"2026-11-22T05:11:37Z","reason":"stopped by signal: \"terminated\"","cause":"stop","fact":"signal"}`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			assert.Equal(t, test.json, string(test.record.Encode()))
			assert.Equal(t, test.record, ParseRecord([]byte(test.json)))
		})
	}
}

func TestValuesThatAreNoRecord(t *testing.T) {
	for _, value := range []string{"", "null", "[]", "7", "{}", `{"state":"mine"}`, `{"state":"held"`, `{"state":"held"} x`, `{"state":7}`, "\x00"} {
		assert.Equal(t, Record{}, ParseRecord([]byte(value)), "%q", value)
	}
}

func TestWhatARecordProves(t *testing.T) {
	at := time.Unix(0, 0)
	for name, test := range map[string]struct {
		record   Record
		stopped  bool
		orphaned RecordState
	}{
		"released":                        {Record{State: RecordReleased}, true, RecordReleased},
		"held":                            {Record{State: RecordHeld}, false, RecordHeld},
		"held, released uncleanly":        {Record{State: RecordHeld, At: &at}, false, RecordHeld},
		"handover by an owner":            {Record{State: RecordHandover}, false, RecordHeld},
		"handover after the owner's stop": {Record{State: RecordHandover, At: &at}, true, RecordHeld},
		"unknown":                         {Record{}, false, RecordUnknown},
	} {
		assert.Equal(t, test.stopped, test.record.Stopped(), name)
		assert.Equal(t, test.orphaned, test.record.Orphaned().State, name)
	}
	assert.True(t, Record{State: RecordHandover, Node: "h2"}.TransferredTo("h2"))
	assert.False(t, Record{State: RecordHandover, Node: "h2"}.TransferredTo("h1"))
	assert.False(t, Record{State: RecordHeld, Node: "h2"}.TransferredTo("h2"))
}

// The next owner probes every host whose kernel may still have the address.
func TestMayAnswer(t *testing.T) {
	at := time.Unix(0, 0)
	earlier := []Before{{Node: "h9", TTL: "15s"}}
	for name, test := range map[string]struct {
		record                Record
		mayAnswer, asOrphaned []string // the nodes
	}{
		"nothing known":                {Record{}, []string{""}, []string{""}},
		"released":                     {Record{State: RecordReleased, Node: "h1"}, nil, nil},
		"held":                         {Record{State: RecordHeld, Node: "h1"}, []string{"h1"}, []string{"h1"}},
		"held, not bound yet":          {Record{State: RecordHeld, Node: "h1", Before: earlier}, []string{"h1", "h9"}, []string{"h1", "h9"}},
		"held again, not bound yet":    {Record{State: RecordHeld, Node: "h9", TTL: "15s", Before: earlier}, []string{"h9"}, []string{"h9"}},
		"handover":                     {Record{State: RecordHandover, From: "h1", Node: "h2"}, []string{"h1"}, []string{"h2", "h1"}},
		"handover by a stopped owner":  {Record{State: RecordHandover, From: "h1", Node: "h2", At: &at}, nil, []string{"h2"}},
		"contested":                    {Record{State: RecordContested, Node: "h1", Contested: &Contested{}}, nil, nil},
		"contested, left behind a few": {Record{State: RecordContested, Node: "h1", Contested: &Contested{}, Before: earlier}, []string{"h9"}, []string{"h9"}},
	} {
		assert.Equal(t, test.mayAnswer, nodesOf(test.record.MayAnswer()), name)
		assert.Equal(t, test.asOrphaned, nodesOf(test.record.Orphaned().MayAnswer()), name)
		if test.record.State != RecordUnknown {
			assert.Equal(t, test.mayAnswer, nodesOf(test.record.Unserved().MayAnswer()), "%s: an owner that never bound the address changes nothing", name)
		}
	}
}

func nodesOf(list []Before) (nodes []string) {
	for _, b := range list {
		nodes = append(nodes, b.Node)
	}
	return nodes
}

func TestContestedBackoff(t *testing.T) {
	for tries, want := range map[int]time.Duration{
		-1: 0, 0: 0, 1: time.Second, 2: 2 * time.Second, 6: 32 * time.Second, 7: time.Minute, math.MaxInt: time.Minute,
	} {
		assert.Equal(t, want, (&Contested{Tries: tries}).Backoff(), tries)
	}
	assert.Zero(t, (*Contested)(nil).Backoff())
	assert.Equal(t, Record{}, ParseRecord([]byte(`{"state":"contested","node":"h1"}`)), "by whom?")
}

func TestOwnerTTL(t *testing.T) {
	for ttl, want := range map[string]time.Duration{
		"15s": 15 * time.Second, "24h": 24 * time.Hour, "": time.Minute, "0s": time.Minute, "-1s": time.Minute,
		"soon": time.Minute, "25h": time.Minute, // no session has such a TTL
	} {
		assert.Equal(t, want, Before{TTL: ttl}.OwnerTTL(time.Minute), ttl)
	}
}

func FuzzParseRecord(f *testing.F) {
	f.Add([]byte(`{"state":"held","node":"h1","interface":"eth0","since":"2026-11-22T05:11:37Z"}`))
	f.Add([]byte(`{"state":"held","node":"h2","reason":"host-dead","took_from":"h1","nonce":"0123456789ab"}`))
	f.Add([]byte(`{"state":"released","x":{"y":[1,null]},"at":null}`))
	f.Add([]byte(`{"state":"held","node":"h1","a&b": [ 1, "<" ]}`))
	f.Fuzz(func(t *testing.T, value []byte) {
		r := ParseRecord(value)
		if again := ParseRecord(r.Encode()); r.State != RecordUnknown {
			assert.Equal(t, r, again, "what was read can be written and read again")
		}
	})
}

func TestRecordOfADeletedKey(t *testing.T) {
	held := Record{State: RecordHeld, Node: "h1", MAC: "m1", TTL: "30s", Before: []Before{{Node: "h4"}}}
	h1 := Before{Node: "h1", Owner: held.Owner, TTL: "30s"}
	assert.Equal(t, []Before{h1, {Node: "h4"}, {Node: "h2", TTL: "30s"}}, held.Deleted([]string{"h2", "h4"}).MayAnswer())
	assert.Equal(t, []Before{{Node: "h2"}}, Record{State: RecordReleased, Node: "h1"}.Deleted([]string{"h2"}).MayAnswer())
	passing := Record{State: RecordHandover, From: "h1", Node: "h2", Owner: held.Owner, TTL: "30s"}
	assert.Equal(t, []Before{{Node: "h2", TTL: "30s"}, h1}, passing.Deleted([]string{"h1", "h2"}).MayAnswer(), "both may have it")
}

func TestAnUnservedRecordOmitsTheSteal(t *testing.T) {
	took := Record{State: RecordHeld, Node: "h2", TookFrom: "h1", Reason: ReasonHostDead, Before: []Before{{Node: "h1"}}}
	assert.Equal(t, Record{State: RecordHeld, Node: "h2", Before: took.Before}, took.Unserved())
}

// TestMovedFrom is the table of how a lock may come to an owner.
func TestMovedFrom(t *testing.T) {
	now := time.Now()
	for name, test := range map[string]struct {
		found    Record
		tookFrom string
		want     *Moved
	}{
		"nobody had it":        {Record{}, "", nil},
		"released":             {Record{State: RecordReleased, Node: "h1", At: &now, Reason: "drained"}, "", &Moved{From: "h1", Reason: "drained"}},
		"handed over":          {Record{State: RecordHandover, From: "h1", Node: "h2", Reason: "drained"}, "", &Moved{From: "h1", Reason: "drained"}},
		"by an older instance": {Record{State: RecordHandover, From: "h1", Node: "h2"}, "", &Moved{From: "h1"}},
		"crashed":              {Record{State: RecordHeld, Node: "h1"}, "", &Moved{From: "h1", Reason: "stopped without releasing it", Cause: "dead-process", Fact: cause.Crashed}},
		"given up":             {Record{State: RecordHeld, Node: "h1", At: &now, Reason: "address conflict"}, "", &Moved{From: "h1", Reason: "address conflict"}},
		"taken":                {Record{State: RecordHeld, Node: "h1"}, "h1", &Moved{From: "h1", Reason: "its host did not answer", Cause: "dead-host"}},
	} {
		require.Equal(t, test.want, test.found.MovedFrom(test.tookFrom, 0), name)
	}
	require.Equal(t, &Moved{Took: 2.345}, Record{}.MovedFrom("", 2345678*time.Nanosecond))
}

// When all members stop at once, an owner transfers the lock to a member that is stopping too.
// No record that this leaves may read like a crash, neither in status nor for the next owner.
func TestUnfinishedHandoverIsNoCrash(t *testing.T) {
	handover := Record{State: RecordHandover, From: "h1", Node: "h2", Session: "s2", Reason: "received SIGTERM", Cause: "stop"}
	const interrupted = "stopped during the handover from h1"
	for name, test := range map[string]struct {
		left                Record
		node, reason, cause string
	}{
		"h2 never saw the lock":            {handover, "h2", interrupted, "dead-process"},
		"h2 released it without serving":   {handover.Unserved(), "h1", "received SIGTERM", "stop"},
		"h3 acquired it and stopped again": {handover.Orphaned().Unserved(), "h2", interrupted, "dead-process"},
	} {
		s := keys{"a/.lock": string(test.left.Encode())}.state()
		assert.Equal(t, []string{"given up by " + test.node + ": " + test.reason, "no members"}, s.Remarks("a"), name)
		assert.Equal(t, &Moved{From: test.node, Reason: test.reason, Cause: test.cause}, test.left.Orphaned().MovedFrom("", 0), name)
	}
}
