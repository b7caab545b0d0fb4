package config_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestNameInTheWrongPlace(t *testing.T) {
	for src, ending := range map[string]string{
		atTop(`on_outage = "keep"`):             "It belongs in the block group or pool or vip.",
		inVIP(`check "a" {}`):                   `It belongs at the top level. An address names its checks with require = ["NAME"].`,
		inVIP(`address = "10.77.0.1"`):          `Write the address before the brace: vip "10.77.0.100" {}`,
		inVIP(`http = "http://a"`):              "It belongs in the block check.",
		atTop(`http = "http://a"`):              `type "http"? As a key, it belongs in the block check.`,
		inVIP(`http {}`):                        "It belongs at the top level.",
		inVIP(`host_check = 1`):                 `Did you mean to define a block of type "host_check"?`,
		inConsul(`host_check {}`):               "It belongs at the top level or in the block pool or vip.",
		inConsul(`jitter = "1s"`):               "It belongs in the block announce.",
		inAnnounce(`every = "1s"`):              "The keys here are: interval, jitter.",
		poolOf("[\"10.77.0.1\"]\ncolour = 1"):   "reset_connections. The blocks are: announce, host_check.",
		atTop(`vips = []`):                      `It belongs in the block hook. For each floating address, write a block: vip "10.77.0.100" {}`,
		`{"vip": {"10.77.0.100": {"rise": 1}}}`: "It belongs in the block check.",
		`{"host_check": {"every": 1}}`:          "The keys here are: interval, misses, witnesses.",

		manyVIPs(4000, `vip "%s" {}`) + "host_check { every = 1 }": "The keys here are: interval, misses, witnesses.", // parsed in pieces
	} {
		text := errorText(t, src)
		assert.True(t, strings.HasSuffix(text, ending), "%s should end with %s", text, ending)
	}
	assert.NotContains(t, errorText(t, inVIP("interface eth0")), "belongs")
}

func TestOtherLanguagesAreNamed(t *testing.T) {
	for language, sources := range map[string][]string{
		"YAML": {"---\nvips: []\n", "vip:\n  address: 10.77.0.100\n", "- 10.77.0.100\n", inVIP("priority: 10")},
		"TOML": {"[vip]\r\na = 1\r\n", "[[vip]]\n", `[vip."10.77.0.100"]`, "log_json = true\n[consul] # a\n"},
		"keepalived's syntax": {
			"! Configuration File\n", "vrrp_instance A {\n}\n", "global_defs {\n}\n", "$A=1\n", inVIP("priority 10"), inVIP("interface eth0"),
		},
	} {
		for _, src := range sources {
			assert.Contains(t, errorText(t, src), "This looks like "+language)
		}
	}
	for _, src := range []string{"vip \"10.77.0.100\"\n{\n}", `["a"`, inCheck("http = \"http://a\"\nheader = {\nHost: a\n}")} {
		assert.NotContains(t, errorText(t, src), "This looks like")
	}
}

func TestHintsProposeNothingHarmful(t *testing.T) {
	for src, meant := range map[string]string{
		inTCP("timeout = 5"):           "5s",
		inHostCheck("interval = 100"):  "100ms",
		inConsul("check_ttl = 0"):      "0s",
		inVIP(`on_conflict = "quiet"`): "quit",
		inVIP(`on_conflict = "qit"`):   "quit",

		inTCP("timeout = 500"):                "",
		inTCP("interval = 200"):               "",
		inHook("timeout = 600"):               "",
		inHostCheck("interval = 5"):           "",
		inConsul("session_ttl = 30000"):       "",
		inConsul("check_ttl = 1"):             "",
		inVIP("dead_man = 30"):                "",
		inVIP(`on_conflict = "wait"`):         "",
		inVIP(`on_conflict = "no"`):           "",
		inCheck(`process = "python3 app.py"`): "",
	} {
		_, proposed, _ := strings.Cut(errorText(t, src), "Did you mean ")
		assert.Equal(t, meant, strings.Trim(proposed, `"?`), src)
	}
}

func TestNomadsCheckGetsOurForm(t *testing.T) {
	for _, src := range []string{
		inCheck(`type = "http"`), inCheck(`port = "ping"`), inCheck(`path = "/ping"`), inCheck(`protocol = "https"`),
		inCheck(`args = ["-q"]`), `{"check": {"web": {"type": "http"}}}`,
	} {
		text := errorText(t, src)
		assert.Contains(t, text, `http = "http://127.0.0.1:PORT/PATH"`)
		assert.NotContains(t, text, "Did you mean")
	}
}
