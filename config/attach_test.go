package config_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
)

const (
	oneBound    = "vip \"10.77.0.1\" {}\n"
	twoUnbound  = "vip \"10.77.0.1\" { bind = false }\nvip \"10.77.0.2\" { bind = false }\n"
	unboundPool = "pool \"p\" {\naddresses = [\"10.77.0.1-10.77.0.2\"]\nbind = false\n}\n"

	marked   = "attach = true"
	ofFirst  = `vips = ["10.77.0.1"]`
	ofSecond = `vips = ["10.77.0.2"]`
)

// onAcquired returns a hook that runs on acquired and released, and has further keys.
func onAcquired(name string, keys ...string) string {
	return fmt.Sprintf("hook %q {\non = [\"acquired\", \"released\"]\ncommand = [\"true\"]\n%s\n}\n", name, strings.Join(keys, "\n"))
}

func hookNames(hooks []config.Hook) string {
	var names []string
	for _, h := range hooks {
		names = append(names, h.Name)
	}
	return strings.Join(names, " ")
}

func TestWhichHookAttaches(t *testing.T) {
	chat := onAcquired("chat")
	for name, tt := range map[string]struct{ src, attaching, warnsOf string }{
		"no hook":                    {twoUnbound, "", ""},
		"the only hook":              {twoUnbound + onAcquired("cloud"), "cloud", ""},
		"the first of several":       {twoUnbound + chat + onAcquired("cloud"), "chat", "chat"},
		"vips do not choose":         {twoUnbound + chat + onAcquired("cloud", ofFirst), "chat", "chat"},
		"attach = false":             {twoUnbound + onAcquired("chat", "attach = false") + onAcquired("cloud"), "chat", "chat"},
		"the marked hook":            {twoUnbound + chat + onAcquired("cloud", marked), "cloud", ""},
		"marked for one address":     {twoUnbound + chat + onAcquired("cloud", marked, ofFirst), "cloud chat", ""},
		"two providers":              {twoUnbound + chat + onAcquired("a", marked, ofFirst) + onAcquired("b", marked, ofSecond), "a b", ""},
		"a hook for each address":    {twoUnbound + onAcquired("a", ofFirst) + onAcquired("b", ofSecond), "a b", ""},
		"bound addresses":            {oneBound + chat + onAcquired("log"), "", ""},
		"its addresses have gone":    {oneBound + chat + onAcquired("cloud", marked), "", ""},
		"its address is bound now":   {oneBound + onAcquired("cloud", marked, ofFirst), "", ""},
		"a hook of the group":        {"group \"web\" {\n" + twoUnbound + "}\n" + onAcquired("chat", `groups = ["web"]`) + onAcquired("cloud"), "cloud", ""},
		"a pool":                     {unboundPool + chat + onAcquired("cloud"), "chat", "chat"},
		"the rest of a pool":         {unboundPool + chat + onAcquired("log") + onAcquired("cloud", marked, ofFirst), "cloud chat", "chat"},
		"a pool that is named whole": {unboundPool + chat + onAcquired("log") + onAcquired("cloud", marked, `vips = ["10.77.0.1", "10.77.0.2"]`), "cloud", ""},
	} {
		t.Run(name, func(t *testing.T) {
			cfg, err := config.LoadText("test.hcl", []byte(tt.src))
			require.NoError(t, err)
			assert.Equal(t, tt.attaching, hookNames(cfg.AttachingHooks()))
			if tt.warnsOf == "" {
				assert.Empty(t, cfg.Warnings)
				return
			}
			require.Len(t, cfg.Warnings, 1)
			assert.Contains(t, cfg.Warnings[0].Detail, fmt.Sprintf("The hook %q counts as attaching it", tt.warnsOf))
			assert.Contains(t, cfg.Warnings[0].Detail, "All agents must know that key first")
		})
	}
}

func TestTheMarkedHookRunsFirstOnlyOnAcquired(t *testing.T) {
	cfg, err := config.LoadText("test.hcl", []byte(twoUnbound+onAcquired("chat")+onAcquired("log")+onAcquired("cloud", marked)))
	require.NoError(t, err)
	addr := netip.MustParseAddr("10.77.0.1")
	assert.Equal(t, "cloud chat log", hookNames(config.HooksFor(cfg.Hooks, config.HookAcquired, addr)))
	assert.Equal(t, "chat log cloud", hookNames(config.HooksFor(cfg.Hooks, config.HookReleased, addr)))
}

func TestMistakesWithAttach(t *testing.T) {
	for name, tt := range map[string]struct{ src, says string }{
		"two for all":       {twoUnbound + onAcquired("a", marked) + onAcquired("b", marked), `The hook "a" already attaches all addresses`},
		"one for all":       {twoUnbound + onAcquired("a", marked) + onAcquired("b", marked, ofSecond), `The hook "a" already attaches 10.77.0.2`},
		"two for one":       {unboundPool + onAcquired("a", marked, ofFirst) + onAcquired("b", marked, ofFirst), `The hook "a" already attaches 10.77.0.1`},
		"without acquired":  {inHook(marked), `Add that event to on`},
		"with groups":       {"group \"web\" {\n" + twoUnbound + "}\n" + onAcquired("a", marked, `groups = ["web"]`), "Replace groups by vips"},
		"no truth value":    {twoUnbound + onAcquired("a", `attach = "10.77.0.1"`), "a bool is required"},
		"a mistake in vips": {twoUnbound + onAcquired("a", marked, `vips = ["10.77.0.9"]`) + onAcquired("b", marked, ofFirst), "10.77.0.9 has no vip block"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := config.LoadText("test.hcl", []byte(tt.src))
			require.ErrorContains(t, err, tt.says)
			assert.Equal(t, 1, strings.Count(err.Error(), "Error:"), "one mistake is one error: %v", err)
		})
	}
}
