package config_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestWitnesses(t *testing.T) {
	cfg, err := loadSource(t, `
host_check { witnesses = ["10.77.0.250", "fd77::250"] }
vip "10.77.0.100" {}
vip "10.77.0.101" {
  host_check { misses = 5 }
}
vip "10.77.0.102" {
  host_check { witnesses = ["10.77.0.251"] }
}
vip "10.77.0.103" {
  host_check { witnesses = [] }
}
vip "10.77.0.104" { bind = false }
pool "p" { addresses = ["10.77.0.200"] }
`)
	require.NoError(t, err)
	var got []string
	for _, v := range cfg.Settings() {
		got = append(got, fmt.Sprint(v.Witnesses))
	}
	const inherited = "[10.77.0.250 fd77::250]"
	assert.Equal(t, []string{inherited, inherited, "[10.77.0.251]", "[]", "[]", inherited}, got)
}

func TestInvalidWitnesses(t *testing.T) {
	for list, says := range map[string]string{
		`"10.77.0.100"`:                 "10.77.0.100 is a floating address",
		`"10.77.0.201"`:                 "or in a pool",
		`"fd77::1", "FD77:0::1"`:        "is listed twice",
		`"10.77.0.1/24"`:                "without a prefix length",
		`"switch.example.com"`:          "is not an IP address",
		`"224.0.0.1"`:                   "is a multicast address",
		strings.Repeat(`"fd77::1",`, 9): "the limit is 8",
	} {
		src := "host_check { witnesses = [" + list + "] }\nvip \"10.77.0.100\" {}\n" + poolOf(`["10.77.0.200-10.77.0.210"]`)
		assert.Contains(t, errorText(t, src), says)
	}
}
