package doctor

import "testing"

// The host has 10.77.0.11/24.
func TestPrefixLengthThatIsNotTheHosts(t *testing.T) {
	expect(t, "source-address", map[string]situation{
		"a wider subnet":            {set("", vip4+"/16"), Warning, "the host's own address has another prefix length"},
		"the fix for it":            {set("", vip4+"/16"), Warning, "\nvip \"10.77.0.100\"\n"},
		"a narrower subnet":         {set("", vip4+"/25"), Warning, "the host's own address has another prefix length"},
		"outside the host's subnet": {set("", "10.77.5.100/16"), Warning, "the address is in none of the host's own subnets"},
	})
}
