package kv

import (
	"testing"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"
)

func TestStrays(t *testing.T) {
	const v4, v6 = "10.77.0.100", "fd77::abc"
	member := &api.KVPair{Key: "p/.members/h1", Session: "s", Value: []byte(`{"node":"h1","vips":{"10.77.0.100":100,"fd77::abc":100}}`)}
	for _, tt := range []struct{ key, value, name, why string }{
		{"FD77::ABC/pin", "h2", v6, "write p/fd77::abc/pin"},
		{"[fd77:0::abc]/release", "h1", v6, "write p/fd77::abc/release"},
		{"10.77.0.100/24/pin", "h2", v4, "write p/10.77.0.100/pin"},
		{"10.77.0.100/PIN", "h2", v4, "write p/10.77.0.100/pin"},
		{"10.77.0.100/pin/", "h2", v4, "write p/10.77.0.100/pin"},
		{"/10.77.0.100/pin", "h2", v4, "write p/10.77.0.100/pin"},
		{"10.77.0.100/pin\r", "h2", v4, "write p/10.77.0.100/pin"},
		{"10.77.0.100/pin", "", v4, "its value names no node"},
		{"10.77.0.100/pinned", "h2", v4, "only ADDRESS/pin"},
		{"10.77.0.100", "h2", v4, "only ADDRESS/pin"},
		{"10.77.0.10/pin", "h2", "", "there is no such address"},
		{".drain/H1", "", "", "write p/.drain/h1"},
		{".drain/h1.example.com", "", "", "write p/.drain/h1"},
		{"drain/h1", "", "", "write p/.drain/h1"},
		{"drain/h2", "", "", "write p/.drain/h2"},

		{key: "10.77.0.100/pin", value: "h2"},
		{key: "10.77.0.100/release", value: "h1"},
		{key: ".drain/h1"},
		{key: ".drain/h2"}, // its agent is stopped, or has not started yet
		{key: ""},
		{key: "10.77.0.100/"},
		{key: "longer/10.77.0.100/pin", value: "h2"},
	} {
		strays := newState(NewKeys("p"), api.KVPairs{member, {Key: "p/" + tt.key, Value: []byte(tt.value)}}, 1).Strays()
		if tt.why == "" {
			assert.Empty(t, strays, tt.key)
		} else if assert.Len(t, strays, 1, tt.key) {
			assert.Equal(t, tt.name, strays[0].Name, tt.key)
			assert.Contains(t, strays[0].Text, "has no effect: "+tt.why)
		}
	}
}

func TestStraysInAnIncompleteList(t *testing.T) {
	pairs := api.KVPairs{{Key: "p/10.77.0.100/pin", Value: []byte("h1")}, {Key: "p/.drain/h1"}}
	assert.Empty(t, Next(nil, NewKeys("p"), List{Pairs: pairs, Index: 1, Filtered: true}).Strays())
}
