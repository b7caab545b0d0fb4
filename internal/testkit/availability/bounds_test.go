package availability

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
)

var update = flag.Bool("update", false, "write the table of bounds to docs/internals/bounds.md")

// defaults are the settings of three hosts with one address and one check.
var defaults = func() Settings {
	cfg, err := config.Texts{"vip.hcl": []byte(`
		check "web" { tcp = "127.0.0.1:80" }
		vip "10.77.0.100" { require = ["web"] }`)}.Load(nil, "vip.hcl")
	if err != nil {
		panic(err)
	}
	v, check := cfg.VIPs[0], cfg.Checks[0]
	pause := time.Duration(v.HostCheck.Misses) * v.HostCheck.Interval
	return Settings{
		SessionTTL: cfg.Consul.SessionTTL, CheckTTL: cfg.Consul.CheckTTL, DeadMan: v.DeadMan, Members: 3, Proofs: 1, Announced: 1,
		HostCheck: pause, Pause: pause, Check: CheckTime(check.Fall, check.Interval, check.Timeout),
	}
}()

// TestDocumentation checks that the manual shows the bounds by which the tests judge.
func TestDocumentation(t *testing.T) {
	const file, head = "../../../docs/internals/bounds.md", "| cause | bound | by default | with `max_arp_rate = 15` |\n"
	capped := defaults
	capped.MaxARPRate = config.MinARPRate
	var b strings.Builder
	b.WriteString(head + "| --- | --- | --- | --- |\n")
	row := func(c Cause) {
		defaults, capped := defaults, capped
		defaults.Answering, capped.Answering = c != LockLost, c != LockLost // a foreign machine must fall silent
		fmt.Fprintf(&b, "| %s | %s | %.1f s | %.1f s |\n", c, table[c].formula, roundUp(defaults.Bound(c)), roundUp(capped.Bound(c)))
	}
	for c := Handover; int(c) < len(table); c++ {
		row(c)
	}
	fmt.Fprintf(&b, "| faults that overlap | the sum of their bounds, but from the latest one at most 2 x `session_ttl` + 7 s + two takeovers | %.1f s | %.1f s |\n",
		roundUp(defaults.Ceiling()), roundUp(capped.Ceiling()))

	page, err := os.ReadFile(file)
	require.NoError(t, err)
	shown := regexp.MustCompile(regexp.QuoteMeta(head) + `(\|.*\n)*`)
	if *update {
		page = shown.ReplaceAllLiteral(page, []byte(b.String()))
		require.NoError(t, os.WriteFile(file, page, 0o644))
	}
	require.Equal(t, b.String(), string(shown.Find(page)), "run make docs")
}

func roundUp(d time.Duration) float64 {
	const step = 100 * time.Millisecond
	return (d + step - 1).Truncate(step).Seconds()
}

func TestOnlyASilenceWaitsForThePause(t *testing.T) {
	s := Settings{Members: 3, Pause: time.Second, Answering: true}
	require.Equal(t, 800*time.Millisecond, s.Bound(LockLost))
	require.Equal(t, serf+1850*time.Millisecond, s.Bound(DeadHost))
	s.Contested = true
	require.Equal(t, 1850*time.Millisecond, s.Bound(LockLost))
}
