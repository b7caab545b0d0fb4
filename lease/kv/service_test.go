package kv

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// The service shop has left h2.
func TestGiveBack(t *testing.T) {
	for name, tt := range map[string]struct {
		record string
		want   bool
	}{
		"h1 has handed over":          {`{"state":"held","node":"h1","service":"shop","reason":"r","cause":"failed-check"}`, true},
		"h1 has given way":            {`{"state":"held","node":"h1","service":"shop","reason":"r","cause":"outage"}`, true},
		"h1 has stopped":              {`{"state":"released","node":"h1","service":"shop","reason":"r","cause":"stop"}`, false},
		"h1 has failed":               {`{"state":"released","node":"h1","service":"shop","reason":"r","cause":"failure"}`, false},
		"h1 was killed":               {`{"state":"held","node":"h1","service":"shop"}`, false},
		"h1 was killed in a takeover": {`{"state":"handover","from":"h2","node":"h1","service":"shop","reason":"r","cause":"failed-check"}`, false},
		"h2 itself has stopped":       {`{"state":"released","node":"h2","service":"shop","reason":"r","cause":"stop"}`, true},
		"h2 itself never served":      {`{"state":"held","node":"h2","service":"shop"}`, true},
		"h2's successor has stopped":  {`{"state":"held","node":"h2","service":"shop","reason":"r","cause":"failed-check"}`, false},
		"another service":             {`{"state":"released","node":"h2","service":"blog","reason":"r"}`, false},
		"no service":                  {`{"state":"released","node":"h2","reason":"r"}`, false},
		"given back before":           {`{"state":"held","node":"h2","service":"shop","given_back":"2027-01-01T00:00:00Z"}`, false},
	} {
		before := ParseRecord([]byte(tt.record))
		after, changed := before.GiveBack("shop", "h2", new(time.Now()))
		assert.Equal(t, tt.want, changed, name)
		assert.Equal(t, tt.want, after.LastService() != before.LastService(), name)
		assert.Equal(t, before.PreviousOwners(), after.PreviousOwners(), "%s: who may have the address", name)
	}
}

// h2 is the only member, and no service on it asks for the address.
func TestNamesLeaveOutOnlyWhatAServiceHasGivenBack(t *testing.T) {
	for name, tt := range map[string]struct {
		record string
		listed bool
	}{
		"the service has left h1":             {`"state":"released","node":"h1","reason":"` + ErrServiceLeft.Error() + `"`, false},
		"it has left in a handover":           {`"state":"held","node":"h1","reason":"r","given_back":"2027-01-01T00:00:00Z"`, false},
		"its pool was removed":                {`"state":"released","node":"h1","reason":"r","cause":"reload"`, false},
		"h1's agent was stopped":              {`"state":"released","node":"h1","reason":"r","cause":"stop"`, true},
		"it was stopped after a failed check": {`"state":"released","node":"h1","reason":"r","cause":"failed-check"`, true},
		"it was killed":                       {`"state":"held","node":"h1"`, true},
		"a stopped agent is back without it":  {`"state":"released","node":"h2","reason":"r","cause":"stop"`, false},
	} {
		s := keys{"a/.lock": `{"service":"shop",` + tt.record + `}`, ".members/h2": `{"vips":{}}@s2`}.state()
		assert.Equal(t, tt.listed, len(s.Names()) == 1, name)
	}
}
