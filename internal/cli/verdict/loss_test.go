package verdict

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// member returns the member whose key has these fields.
func member(t *testing.T, fields string) (m kv.Member) {
	t.Helper()
	require.NoError(t, json.Unmarshal([]byte("{"+fields+"}"), &m))
	return m
}

func TestLosses(t *testing.T) {
	const (
		fit        = `"vips":{"10.0.0.1":100}`
		ranksLast  = `"vips":{"10.0.0.1":1101}`
		notFit     = `"vips":{"10.0.0.1":2102},"unfit":{"dead":["10.0.0.1"]}`
		ineligible = `"ineligible":{"no such interface":["10.0.0.1"]}`
		failing    = fit + `,"failing":{"hook attach: exit status 1":["10.0.0.1"]}`
		gaveUp     = ranksLast + `,"warning":{"hook attach":["10.0.0.1"]},"meanings":{"hook attach":{"kind":"unattached"}}`
		earlier    = ranksLast + `,"warning":{"hook attach":["10.0.0.1"]},"meanings":{"hook attach":{"kind":"unattached-earlier"}}`
		blind      = `"pools":{"hidden_services":["shop"]}`
	)
	for _, tt := range []struct{ before, now, why string }{
		{fit, fit, ""},
		{fit, ranksLast, ""},
		{fit, notFit, "dead"},
		{fit, ineligible, "no such interface"},
		{fit, failing, "hook attach: exit status 1"},
		{fit, gaveUp, "hook attach"},
		{gaveUp, gaveUp, ""},
		{fit, earlier, "hook attach"},
		{earlier, gaveUp, ""},
		{fit, blind, "its ACL token may not read the service shop"},
		{notFit, notFit, ""},
		{notFit, fit, ""},
		{notFit, ineligible, "no such interface"},
		{ineligible, ineligible, ""},
		{failing, failing, ""},
	} {
		var want []Loss
		if tt.why != "" {
			want = []Loss{{"10.0.0.1", tt.why}}
		}
		assert.Equal(t, want, Losses(member(t, tt.before), member(t, tt.now)), "from %s to %s", tt.before, tt.now)
	}
}
