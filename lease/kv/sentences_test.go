package kv

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The sentences are as 0.15.0 writes them.
func TestMemberKeyWithoutMeanings(t *testing.T) {
	for reason, want := range map[string]Meaning{
		"10.0.0.1 is already bound to eth0 by another program":                    {Kind: OtherProgram, Interface: "eth0"},
		"no such interface: none has a subnet that contains the address":          {Kind: NoInterface},
		"another machine answers for the address, with the MAC 02:00:00:00:00:66": {Kind: Stranger, MAC: "02:00:00:00:00:66"},
		"check web: connect: connection refused":                                  {Kind: NotPassing, Check: "web", Result: "connect: connection refused"},
		"check db: status 503 Service Unavailable":                                {Kind: NotPassing, Check: "db", Result: "status 503 Service Unavailable", Declined: true},
		"check db: exit status 1":                                                 {Kind: NotPassing, Check: "db", Result: "exit status 1", Declined: true},
		"check db: the check has not run yet":                                     {Kind: NoResult, Check: "db"},
		`its service is not healthy: check "up" is critical`:                      {Kind: NotPassing},
		`its service is not healthy: check "up" has not run yet`:                  {Kind: NoResult},
		`check "up" is warning`:                                                   {},
		"the link is down":                                                        {},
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
