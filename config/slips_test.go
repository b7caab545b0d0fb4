package config_test

import (
	"fmt"
	"net/netip"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
)

func linkLocalOn(name string) string {
	return fmt.Sprintf("vip \"fe80::1\" { interface = %q }\n", name)
}

func poolOf(addresses string) string { return "pool \"p\" {\n  addresses = " + addresses + "\n}\n" }

// errorText returns the error of a configuration in one line.
func errorText(t *testing.T, src string) string {
	t.Helper()
	_, err := config.LoadText("test.hcl", []byte(src))
	require.Error(t, err, src)
	return strings.Join(strings.Fields(err.Error()), " ")
}

func TestLinkLocal(t *testing.T) {
	cfg, err := loadSource(t, `vip "fe80::1/64" {}`+"\n"+`vip "169.254.7.1" {}`+"\n"+`vip "fd77::100" {}`+"\n"+poolOf(`["fd78::1-fec0::1"]`),
		"CONSUL_VIP_VIP_INTERFACE=eth1")
	require.NoError(t, err)
	for i, want := range []string{"fe80::1%eth1", "169.254.7.1", "fd77::100"} {
		assert.Equal(t, want, cfg.VIPs[i].Zoned().String())
	}
	assert.Nil(t, cfg.PoolOf(netip.MustParseAddr("fe80::2")), "no service gets one")
	assert.Contains(t, errorText(t, poolOf(`["fe80::1"]`)), "Write a vip block for it.")
}

func TestWideRange(t *testing.T) {
	cfg, err := config.Load(nil, "testdata/slips/pool-typo.hcl")
	require.NoError(t, err)
	require.Len(t, cfg.Warnings, 1)
	assert.Contains(t, cfg.Warnings[0].String(), "pool-typo.hcl:2:15: Warning: Wide range. 10.0.0.10-100.0.0.20 has 1509949451 addresses")

	for text, warnings := range map[string]int{
		"10.0.0.0/16": 0, "10.0.255.10-10.1.0.20": 0, "fd77::/64": 0,
		"10.0.0.0/15": 1, "10.0.0.10-10.1.0.20": 1, "fd77::/63": 1, "fd77::100-fd78::1ff": 1,
	} {
		cfg, err := config.LoadText("test.hcl", []byte(poolOf(`["`+text+`"]`)))
		require.NoError(t, err)
		assert.Len(t, cfg.Warnings, warnings, text)
	}
}

func TestRangeInAnotherNotation(t *testing.T) {
	_, err := config.Load(nil, "testdata/slips/pool-short-range.hcl")
	assert.Regexp(t, `Did you mean\s"10.0.0.10-10.0.0.20"\?`, err)

	const meant = `Did you mean "10.0.0.10-10.0.0.20"?`
	for text, says := range map[string]string{
		"10.0.0.10 - .20":         meant,
		"10.0.0.10–10.0.0.20":     meant,
		"10.0.0.10..10.0.0.20":    meant,
		"10.0.0.10 to 20":         meant,
		"10.0.0.10-10.0.0.20/24":  meant,
		"10.0.0.10-1.20":          `Did you mean "10.0.0.10-10.0.1.20"?`,
		"fd77::100-1ff":           `Did you mean "fd77::100-fd77::1ff"?`,
		"10.0.0.*":                `Did you mean "10.0.0.0/24"?`,
		"10.0.0.0/255.255.255.0":  `Did you mean "10.0.0.0/24"?`,
		"10.0.0.10, 10.0.0.20":    "its own quotes",
		"10.0.0.10 255.255.255.0": "Use an address, a range such as",
		"10.0.0.10-5":             "Use an address, a range such as",
		"10.0.0.10-300":           "Use an address, a range such as",
	} {
		assert.Contains(t, errorText(t, poolOf(`["`+text+`"]`)), says, text)
	}
	assert.Contains(t, errorText(t, poolOf(`"10.0.0.10"`)), "Use a list of strings")
}

func TestLeadingZero(t *testing.T) {
	_, err := config.Load(nil, "testdata/slips/leading-zero.hcl")
	assert.Regexp(t, `leading\szero(?s:.*)Did\syou\smean\s"10.77.0.10-10.77.0.20"\?`, err)

	for meant, src := range map[string]string{
		"10.77.0.10":      `vip "010.077.000.010" {}`,
		"10.77.0.100/24":  `vip "10.77.0.100/024" {}`,
		"10.77.0.0/28":    poolOf(`["10.77.00.0/28"]`),
		"10.77.0.1":       inVIP(`host_check { witnesses = ["10.77.0.001"] }`),
		"10.77.0.11:9555": `http { address = "10.77.0.011:9555" }` + "\n" + inVIP(""),
	} {
		assert.Contains(t, errorText(t, src), fmt.Sprintf("has a leading zero, which some programs read as octal. Did you mean %q?", meant))
	}
	assert.NotContains(t, errorText(t, `vip "fd77::0100::1" {}`), "leading zero")
}

func TestInvisibleCharacters(t *testing.T) {
	cfg, err := config.Load(nil, "testdata/slips/no-break-space.hcl")
	require.NoError(t, err)
	assert.Equal(t, 10, cfg.VIPs[0].Priority)

	for _, blank := range []string{"\u00a0", "\u202f", "\u3000", "\u200b"} {
		for _, src := range []string{
			"~vip~\"10.77.0.100\"~{~\n~priority~=~10~\n}~\ncheck \"c\" { command = [\"a\", \"b~c\"] }",
			`~{~"vip":~{"10.77.0.100": {"priority":~10~}}, "check": {"c": {"command": ["a", "b~c"]}}}~`,
		} {
			cfg, err := config.LoadText("test.hcl", []byte(strings.ReplaceAll(src, "~", blank)))
			require.NoError(t, err, "%+q in %s", blank, src)
			assert.Equal(t, 10, cfg.VIPs[0].Priority)
			assert.Equal(t, "b"+blank+"c", cfg.Checks[0].Command[1], "a string keeps it")
		}
	}
}

func TestMissingQuotes(t *testing.T) {
	_, err := config.Load(nil, "testdata/slips/pool-unquoted.hcl")
	assert.Regexp(t, `put\sit\sin\squotes:\s"10.0.0.10"`, err)

	for word, src := range map[string]string{
		"10.0.0.10-10.0.0.20": poolOf(`["10.0.0.1", 10.0.0.10-10.0.0.20]`),
		"10.0.0.0/24":         poolOf(`[10.0.0.0/24]`),
		"fd77::100":           poolOf(`[fd77::100]`),
		"fd77::a/120":         poolOf(`[fd77::a/120]`),
		"2001:db8::1":         poolOf(`[2001:db8::1]`),
		"10.77.0.100":         "vip 10.77.0.100 {}",
		"fd77::1":             "vip fd77::1 {}",
		"127.0.0.1:80":        inCheck("tcp = 127.0.0.1:80"),
		"7s":                  inVIP("dead_man = 7s"),
	} {
		assert.Contains(t, errorText(t, src), fmt.Sprintf("put it in quotes: %q.", word))
	}
	assert.NotContains(t, errorText(t, poolOf(`["10.0.0.1" "10.0.0.2"] # 10.0.0.3`)), "in quotes")
}

// Each shape has two parts that grow, so that work for each pair of them would be quadratic.
func TestWorkIsLinear(t *testing.T) {
	skipIfShort(t)
	checks := func(n int) string { return manyVIPs(n, `check "c%s" { tcp = "127.0.0.1:80" }`) }
	group := func(n int, key string) string {
		return "group \"g\" {\n" + key + "\n" + manyVIPs(n, `vip "%s" {}`) + "}\n"
	}
	for name, shape := range map[string]func(n int) string{
		"unknown checks":      func(n int) string { return checks(n) + manyVIPs(n, `vip "%s" { require = ["other%[1]s"] }`) },
		"checks of a group":   func(n int) string { return checks(n) + group(n, "require = ["+manyVIPs(n, `"c%s",`)+"]") },
		"unknown in a group":  func(n int) string { return group(n, "require = ["+manyVIPs(n, `"c%s",`)+"]") },
		"errors in a group":   func(n int) string { return group(n, "require = ["+strings.Repeat("a,", n)+"]") },
		"long key of a group": func(n int) string { return group(n, `when_none_fit = "`+strings.Repeat("long ", 10*n)+`"`) },
		"unknown groups": func(n int) string {
			return manyVIPs(n, "group \"g%s\" {\nvip \"%[1]s\" {}\n}\nhook \"h%[1]s\" { groups = [\"other%[1]s\"] }")
		},
		"long name of a group": func(n int) string {
			return `group "` + strings.Repeat("long_", 10*n) + "\" {\n" + strings.Repeat("group \"g\" {}\n", n) + "}"
		},
	} {
		allocated := func(n int) float64 {
			src := []byte(shape(n))
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			_, _ = config.LoadText("test.hcl", src)
			runtime.ReadMemStats(&after)
			return float64(after.TotalAlloc - before.TotalAlloc)
		}
		assert.Less(t, allocated(1200)/allocated(400), 4.0, "%s: the growth of allocations for three times the input", name)
	}
}

func TestProblemsLateInALargeFile(t *testing.T) {
	text := errorText(t, strings.Repeat("#", 600<<10)+"\na = 1\nb = 1\nc = 1\n")
	assert.Contains(t, text, "3: b = 1")
	assert.Contains(t, text, `test.hcl:4:1: Error: Unsupported argument An argument named "c"`, "without its line")
}
