package kv_test

import (
	"testing"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/lease/kv"
)

func TestNews(t *testing.T) {
	keys := kv.NewKeys("p")
	pair := func(key, value, session string, index uint64) *api.KVPair {
		return &api.KVPair{Key: key, Value: []byte(value), Session: session, ModifyIndex: index}
	}
	member := pair(keys.Member("h1"), `{"vips":{"a":1}}`, "s1", 1)
	a, b := pair(keys.Lock("a"), `{"state":"held"}`, "s1", 2), pair(keys.Lock("b"), `{"state":"held"}`, "s1", 3)
	before := kv.Next(nil, keys, kv.List{Pairs: api.KVPairs{member, a, b}, Index: 3})

	for name, test := range map[string]struct {
		pairs    api.KVPairs
		filtered bool
		history  uint64
		want     kv.News
	}{
		"a lock is free":             {pairs: api.KVPairs{member, a, pair(b.Key, `{"state":"released"}`, "", 4)}, want: kv.News{Locks: []string{"b"}}},
		"a lock is new":              {pairs: api.KVPairs{member, a, b, pair(keys.Lock("c"), "", "", 4)}, want: kv.News{Locks: []string{"c"}}},
		"a lock is deleted":          {pairs: api.KVPairs{member, b}, want: kv.News{Locks: []string{"a"}}},
		"a pin":                      {pairs: api.KVPairs{member, a, b, pair(keys.Pin("a"), "h1", "", 4)}, want: kv.News{Locks: []string{"a"}}},
		"a request":                  {pairs: api.KVPairs{member, a, b, pair(keys.Release("a"), "h1", "", 4)}, want: kv.News{Locks: []string{"a"}}},
		"a drain":                    {pairs: api.KVPairs{member, a, b, pair(keys.Drain("h1"), "", "", 4)}, want: kv.News{All: true}},
		"a member says other things": {pairs: api.KVPairs{pair(member.Key, `{"vips":{"a":2}}`, "s1", 4), a, b}, want: kv.News{All: true}},
		"a member may be dead":       {pairs: api.KVPairs{member, a, pair(b.Key, `{"state":"held","unheard":{"node":"h1","member":1}}`, "s1", 4)}, want: kv.News{All: true}},
		"another history":            {pairs: api.KVPairs{member, a, b}, history: 1, want: kv.News{All: true}},
		"some keys may not be read":  {pairs: api.KVPairs{member, a, b}, filtered: true, want: kv.News{All: true}},
		"another key":                {pairs: api.KVPairs{member, a, b, pair("p/other", "", "", 4)}},
	} {
		t.Run(name, func(t *testing.T) {
			after := kv.Next(before, keys, kv.List{Pairs: test.pairs, Index: 4, History: test.history, Filtered: test.filtered})
			require.Equal(t, test.want, after.Since(before))
			require.Equal(t, kv.News{}, after.Since(after))
			require.Equal(t, kv.News{All: true}, after.Since(nil))
		})
	}
}
