package main

import (
	"maps"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	module = "github.com/consul-vip/consul-vip/"
	inCmd  = "cmd/consul-vip/internal/"
	public = " config announcer netif lease lease/state lease/consul lease/operator"
	// Every other package may import the leaves.
	leaves = "internal/cause internal/clock internal/crashloop internal/failurelog internal/latest internal/liveness internal/printable internal/setting internal/stack internal/textfile"
)

// arrows lists every package of the binary but the leaves, and what each may import.
var arrows = map[string]string{
	"cmd/consul-vip": "agent vip history status daemon peer announce probe doctor drift keepalived saved" + public,
	"agent":          "vip failover reset history hostwatch link peer status status/page daemon discovery drift health hook command saved" + public,
	"vip":            "failover reset history hostwatch link peer status hook" + public,
	"history":        "lease lease/state lease/consul",
	"failover":       "link peer announcer lease/state",
	"hostwatch":      "link peer status" + public,
	"link":           "peer announcer netif lease/state",
	"peer":           "announcer netif lease/state",
	"status":         "peer" + public,
	"status/page":    "history status peer" + public,
	"daemon":         "lease/consul",
	"announce":       "daemon config announcer netif",
	"probe":          "peer" + public,
	"doctor":         "history peer daemon command drift health status" + public,
	"drift":          "peer config lease/state",
	"saved":          "discovery health lease/state",
	"discovery":      "peer config lease/state lease/consul",
	"health":         "command config lease/consul",
	"hook":           "command config",
	"command":        "",
	"reset":          "netif",
	"keepalived":     "config",
	"config":         "config/internal/bounded",
	"announcer":      "announcer/internal/frame announcer/internal/pace announcer/internal/socket",
	"netif":          "",
	"lease":          "lease/state lease/consul",
	"lease/operator": "lease/state lease/consul",
	"lease/consul":   "lease/state",
	"lease/state":    "",

	"config/internal/bounded":   "",
	"announcer/internal/frame":  "",
	"announcer/internal/pace":   "",
	"announcer/internal/socket": "announcer/internal/frame",
}

// TestImports holds what the binary really imports against arrows: it has nothing that is meant for tests
// or for generating documentation.
func TestImports(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", "-f", `{{.ImportPath}} {{join .Imports " "}}`, ".").Output()
	require.NoError(t, err)
	ours := func(path string) (string, bool) {
		path, ok := strings.CutPrefix(path, module)
		return strings.TrimPrefix(path, inCmd), ok
	}
	var found []string
	for line := range strings.Lines(string(out)) {
		paths := strings.Fields(line)
		assert.NotRegexp(t, `^testing$|/testify/`, paths[0])
		name, ok := ours(paths[0])
		if !ok {
			continue
		}
		found = append(found, name)
		var allowed []string
		if others, ok := arrows[name]; ok {
			allowed = strings.Fields(others + " " + leaves)
		}
		for _, path := range paths[1:] {
			if imported, ok := ours(path); ok {
				assert.Contains(t, allowed, imported, "%s imports %s", name, imported)
			}
		}
	}
	assert.ElementsMatch(t, slices.AppendSeq(strings.Fields(leaves), maps.Keys(arrows)), found)
}
