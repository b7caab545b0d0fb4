package config_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFailover(t *testing.T) {
	cfg, err := loadSource(t, `
vip "10.77.0.100" {}
vip "10.77.0.101" { on_outage = "keep" }
group "g" {
  on_outage = "release"
  vip "10.77.0.102" {}
  vip "10.77.0.103" { on_outage = "failover" }
}
pool "p" { addresses = ["10.77.0.200"] }
`, "CONSUL_VIP_VIP_ON_OUTAGE=failover")
	require.NoError(t, err)
	var got [][2]bool
	for _, v := range cfg.Settings() {
		got = append(got, [2]bool{v.OnOutage.Keeps(), v.OnOutage.FailsOver()})
	}
	require.Equal(t, [][2]bool{{true, true}, {true, false}, {false, false}, {true, true}, {true, true}}, got)

	for _, key := range []string{"bind = false", `takeover = "strict"`} {
		require.Contains(t, errorText(t, inVIP(key+"\non_outage = \"failover\"")), `cannot have on_outage = "failover"`)
	}
}
