package failover

import (
	"math"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/lease/kv"
)

const vip = "10.77.0.100"

func host(n byte, s signal) station {
	return station{said: s, mac: net.HardwareAddr{2, 0, 0, 0, 0, n}, node: "h" + string('0'+n)}
}

// keysOf returns keys at the index 100, in which the lock has the index 90.
func keysOf(pairs ...*api.KVPair) *kv.State {
	for _, p := range pairs {
		p.Key, p.ModifyIndex = "p/"+p.Key, 90
	}
	return kv.Next(nil, kv.NewKeys("p"), kv.List{Pairs: pairs, Index: 100})
}

func heldBy(node string) *api.KVPair {
	record := kv.Record{State: kv.RecordHeld, Node: node, Session: "s"}
	return &api.KVPair{Key: vip + "/.lock", Session: "s", Value: record.Encode(), Flags: api.LockFlagValue}
}

func consulLock() *api.KVPair {
	return &api.KVPair{Key: vip + "/.lock", Session: "s", Flags: api.LockFlagValue}
}

func pinTo(node string) *api.KVPair { return &api.KVPair{Key: vip + "/pin", Value: []byte(node)} }

// Of two bidders exactly one wins, and both compute the same winner.
func TestOutbids(t *testing.T) {
	for name, tt := range map[string]struct{ winner, loser station }{
		"the lower MAC":          {host(1, signal{}), host(2, signal{})},
		"the fit host":           {host(2, signal{}), host(1, signal{unfit: true})},
		"neither is fit":         {host(1, signal{unfit: true}), host(2, signal{unfit: true})},
		"newer keys do not help": {host(1, signal{value: 1}), host(2, signal{value: 9})},
	} {
		assert.True(t, outbids(tt.winner, tt.loser), name)
		assert.False(t, outbids(tt.loser, tt.winner), name)
	}
}

func TestOutlasts(t *testing.T) {
	for name, tt := range map[string]struct{ winner, loser station }{
		"the higher generation": {host(2, signal{value: 2}), host(1, signal{value: 1})},
		"the lower MAC":         {host(1, signal{value: 1}), host(2, signal{value: 1})},
	} {
		assert.True(t, outlasts(tt.winner, tt.loser), name)
		assert.False(t, outlasts(tt.loser, tt.winner), name)
	}
}

func TestSplitBrain(t *testing.T) {
	old, later := signal{kind: kindServing}, signal{kind: kindServing, value: 1}
	unfit, giveWay := signal{kind: kindServing, value: 2, unfit: true}, signal{kind: kindGiveWay}
	between := func(self, rival signal, c splitBrain) splitBrain {
		c.self, c.rival = host(2, self), host(1, rival)
		return c
	}
	for name, tt := range map[string]struct {
		splitBrain splitBrain
		want       resolution
	}{
		"an earlier generation":           {between(old, later, splitBrain{}), yields},
		"a later generation":              {between(later, old, splitBrain{}), stays},
		"a confirmed lock":                {between(old, later, splitBrain{confirmed: true}), commands},
		"it has kept Consul":              {between(old, later, splitBrain{keptConsul: true}), commands},
		"told to give way":                {between(later, giveWay, splitBrain{keptConsul: true}), yields},
		"told to give way, with the lock": {between(old, giveWay, splitBrain{confirmed: true}), commands},
		"the rival is unfit":              {between(old, unfit, splitBrain{}), commands},
		"unfit, with the lock":            {between(unfit, old, splitBrain{confirmed: true, keptConsul: true}), yields},
		"unfit, and told to give way":     {between(unfit, giveWay, splitBrain{confirmed: true}), yields},
		"both are unfit":                  {between(unfit, unfit, splitBrain{confirmed: true}), commands},
		"unfit, the rival forbidden":      {between(unfit, old, splitBrain{forbidden: true, keptConsul: true}), yields},
		"the same, with a confirmed lock": {between(unfit, old, splitBrain{forbidden: true, confirmed: true}), commands},
	} {
		assert.Equal(t, tt.want, tt.splitBrain.resolution(), name)
	}
}

func TestVetoes(t *testing.T) {
	for name, tt := range map[string]struct {
		keys   *kv.State
		bidder uint32 // the index of its keys
		want   bool
	}{
		"nothing forbids it":     {keysOf(heldBy("h1")), 50, false},
		"taken down":             {keysOf(pinTo(kv.Nobody)), 50, true},
		"pinned elsewhere":       {keysOf(pinTo("h1")), 50, true},
		"pinned to the bidder":   {keysOf(pinTo("h2")), 50, false},
		"the bidder is drained":  {keysOf(&api.KVPair{Key: ".drain/h2"}), 50, true},
		"another one is drained": {keysOf(&api.KVPair{Key: ".drain/h1"}), 50, false},
		"consul lock":            {keysOf(consulLock()), 50, true},
		"the bidder knows more":  {keysOf(pinTo(kv.Nobody)), 101, false},
		"the index has wrapped":  {keysOf(pinTo(kv.Nobody)), 1<<32 - 5, true},
		"the mode has ended":     {keysOf(&api.KVPair{Key: ".members/h1", Session: "s", Value: []byte(`{"vips":{"` + vip + `":1}}`)}), 50, true},
	} {
		assert.Equal(t, tt.want, vetoes(tt.keys, vip, host(2, signal{kind: kindBid, value: tt.bidder})), name)
	}
	assert.True(t, vetoes(keysOf(), vip, station{said: signal{kind: kindBid, value: 50}}), "a forgotten host")
	assert.False(t, vetoes(keysOf(), vip, station{said: signal{kind: kindBid, value: 101}}), "a host that has joined since")
}

func TestBans(t *testing.T) {
	for name, tt := range map[string]struct {
		keys *kv.State
		want bool
	}{
		"another holder":         {membersAnd(heldBy("h1")), false},
		"taken down":             {membersAnd(pinTo(kv.Nobody)), true},
		"consul lock":            {membersAnd(consulLock()), true},
		"pinned to a member":     {membersAnd(pinTo("h1")), true},
		"that member is drained": {membersAnd(pinTo("h1"), &api.KVPair{Key: ".drain/h1"}), false},
		"pinned to no member":    {membersAnd(pinTo("h9")), false},
		"pinned to the owner":    {membersAnd(pinTo("h2")), false},
		"the owner is drained":   {membersAnd(&api.KVPair{Key: ".drain/h2"}), false},
	} {
		assert.Equal(t, tt.want, bans(tt.keys, vip, "h2"), name)
	}
}

func TestBidDelay(t *testing.T) {
	const members = 3
	var last time.Duration
	assert.Zero(t, bidDelay(0, members, true, groupUndecided))
	assert.Zero(t, bidDelay(2, members, true, groupHere))
	for _, next := range []time.Duration{ // in the order in which hosts must bid
		bidDelay(1, members, true, groupUndecided),
		bidDelay(2, members, true, groupUndecided),
		bidDelay(0, members, true, groupElsewhere),
		bidDelay(2, members, true, groupElsewhere),
		bidDelay(0, members, false, groupHere),
		bidDelay(1, members, false, groupUndecided),
	} {
		assert.GreaterOrEqual(t, next-last, positionDelay)
		last = next
	}
}

// awaitedBy is heldBy for a holder that has not bound the address.
func awaitedBy(node string) *api.KVPair {
	pair := heldBy(node)
	record := kv.ParseRecord(pair.Value)
	record.Before = []kv.Before{{Node: "h1"}}
	pair.Value = record.Encode()
	return pair
}

func TestSuperseded(t *testing.T) {
	const ttl = 30 * time.Second
	for name, tt := range map[string]struct {
		keys      *kv.State
		since     uint64
		unchanged time.Duration
		want      string
	}{
		"a free lock":                     {keysOf(), 80, time.Hour, ""},
		"its own earlier session":         {keysOf(heldBy("h2")), 80, time.Hour, ""},
		"consul lock":                     {keysOf(consulLock()), 90, 0, "another program"},
		"the dead owner's session":        {keysOf(heldBy("h1")), 90, 2 * ttl, ""},
		"a session that outlives its TTL": {keysOf(heldBy("h1")), 90, 3 * ttl, "h1 has the lock"},
		"a new holder":                    {keysOf(heldBy("h3")), 80, transferTime, ""},
		"a new holder that waits":         {keysOf(awaitedBy("h3")), 80, 2 * ttl, ""},
		"a new holder that is stuck":      {keysOf(awaitedBy("h3")), 80, 3 * ttl, "h3 has the lock"},
		"a new holder that does not hear": {keysOf(heldBy("h3")), 80, 2 * transferTime, "h3 has the lock"},
	} {
		if err := superseded(tt.keys, vip, "h2", tt.since, tt.unchanged, ttl); tt.want == "" {
			assert.NoError(t, err, name)
		} else {
			assert.ErrorContains(t, err, tt.want, name)
		}
	}
}

// TestSignalBytes pins the encoding of signals, which other versions read.
func TestSignalBytes(t *testing.T) {
	for want, s := range map[announcer.Signal]signal{
		{0x01, 1, 2, 3, 4}: {kind: kindBid, value: 0x01020304},
		{0x02, 0, 0, 0, 7}: {kind: kindVeto, value: macSuffix(host(7, signal{}).mac)},
		{0x83, 0, 0, 0, 1}: {kind: kindServing, unfit: true, value: 1},
		{0x04}:             {kind: kindOffer},
		{0x05}:             {kind: kindStopped},
		{0x06}:             {kind: kindHolding},
		{0x07}:             {kind: kindGiveWay},
		{0x08, 0, 0, 1, 2}: {kind: kindBan, value: 0x0102},
	} {
		assert.Equal(t, want, s.encode())
	}
}

func FuzzSignal(f *testing.F) {
	f.Add([]byte{0x83, 0, 0, 0, 1})
	f.Fuzz(func(t *testing.T, b []byte) {
		var s announcer.Signal
		copy(s[:], b)
		assert.Equal(t, s, decode(s).encode())
	})
}

func TestRejoinTime(t *testing.T) {
	leaving := station{said: signal{kind: kindServing, unfit: true}}
	for name, tt := range map[string]struct {
		owner                     station
		fit, wantsToLeave, banned bool
		want                      time.Duration
	}{
		"both are fit":                            {fit: true, want: 15 * time.Second},
		"the holder is better":                    {owner: leaving, fit: true, want: time.Second},
		"the holder is better for this address":   {owner: leaving, fit: true, wantsToLeave: true, want: time.Second},
		"the holder is no better":                 {owner: leaving, wantsToLeave: true, want: 15 * time.Second},
		"the holder is worse":                     {wantsToLeave: true, want: math.MaxInt64},
		"the holder is worse for the group":       {fit: true, wantsToLeave: true, want: math.MaxInt64},
		"an operator wants the address elsewhere": {wantsToLeave: true, banned: true, want: 15 * time.Second},
	} {
		assert.Equal(t, tt.want, rejoinTime(tt.owner, tt.fit, tt.wantsToLeave, tt.banned), name)
	}
}
