package kv

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
)

// The sentences are as they stand in the saved files of releases up to 0.15.0.
func TestMemberKeyWithoutMeanings(t *testing.T) {
	for reason, want := range map[string]Meaning{
		"10.0.0.1 is already bound to eth0 by another program":           {Kind: OtherProgram, Interface: "eth0"},
		"no such interface: none has a subnet that contains the address": {Kind: NoInterface},
		"the link is down": {},
	} {
		for _, list := range []string{"ineligible", "unfit", "warning", "failing"} {
			m, ok := parseMember(fmt.Appendf(nil, `{%q:{%q:["10.0.0.1"]}}`, list, reason))
			require.True(t, ok)
			assert.Equal(t, want, m.Meanings[reason], "%s: %s", list, reason)
		}
		m, ok := parseMember(fmt.Appendf(nil, `{"ineligible":{%q:["10.0.0.1"]},"meanings":{}}`, reason))
		require.True(t, ok)
		assert.Empty(t, m.Meanings, "the sentence of a key with meanings is only shown: %s", reason)
	}
}

func TestRecordWithoutFacts(t *testing.T) {
	for reason, want := range map[string]cause.Fact{
		"pinned to that node":                                        cause.Pinned,
		"transferred to h2: this node is drained":                    cause.Drained,
		"stopped by signal: interrupt, from Nomad: alloc is stopped": cause.Signal,
		"that node serves the address":                               cause.Served,
		"taken over by h2: this host did not answer on the wire":     cause.TakenOver,
		"session lost: no such session in Consul":                    cause.NoSession,
		"lock lost: its key has no session":                          cause.NoSession,
		"stopped without releasing it":                               cause.Crashed,
		"kept through an outage of Consul":                           cause.Kept,
		"h2 cannot take it: this node is drained":                    "",
		"released: pinned to nobody":                                 "",
	} {
		r := ParseRecord(fmt.Appendf(nil, `{"state":"released","reason":%q,"moved":{"reason":%[1]q}}`, reason))
		assert.Equal(t, []cause.Fact{want, want}, []cause.Fact{r.Fact, r.Moved.Fact}, reason)
	}
	assert.Equal(t, cause.Served, ParseRecord([]byte(`{"state":"released","reason":"pinned to that node","fact":"served"}`)).Fact, "the field counts")
}

func TestRecordWithoutACause(t *testing.T) {
	stored := func(reason string) Record {
		return ParseRecord(fmt.Appendf(nil, `{"state":"released","service":"web","reason":%q}`, reason))
	}
	assert.Empty(t, stored("its service has left this node").LastService())
	assert.Equal(t, "web", stored("stopped").LastService())
	assert.EqualValues(t, cause.FailedCheck, stored("the service is not fit").Cause)
}
