package hook

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/lib/printable"
)

// FuzzEnvironment checks that untrusted text reaches a hook as one short line in one variable, and changes no other
// variable.
func FuzzEnvironment(f *testing.F) {
	f.Add("h1", "h2", "eth0", "the lock was released")
	f.Add("h1\x00LD_PRELOAD=/tmp/x.so", "$(reboot)", "", "a\nb\x1b[2J")
	f.Add("\xff", "\u202e", "`", strings.Repeat("ä", maxValue))
	f.Fuzz(func(t *testing.T, node, previous, iface, reason string) {
		own := []string{"PATH=/bin", "A=b\nc", "CONSUL_VIP_LOG_LEVEL=info", "CONSUL_VIP_HOOK_NODE=h9"}
		before := slices.Clone(own)
		env := environment(own, &job{Kind: config.HookAcquired, Address: vip, Node: node, PreviousNode: previous, Interface: iface, Reason: reason})
		require.Equal(t, before, own)
		require.Equal(t, before[:2], env[:2])
		var names []string
		for _, variable := range env[2:] {
			name, value, _ := strings.Cut(variable, "=")
			names = append(names, strings.TrimPrefix(name, "CONSUL_VIP_HOOK_"))
			require.Equal(t, printable.Line(value), value)
			require.LessOrEqual(t, len(value), maxValue)
		}
		require.Equal(t, []string{"EVENT", "ADDRESS", "FAMILY", "INTERFACE", "NODE", "REASON", "PREVIOUS_NODE", "SKIPPED"}, names)
	})
}
