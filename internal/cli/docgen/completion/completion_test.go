package completion_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/cli/docgen/completion"
	"github.com/consul-vip/consul-vip/internal/cli/docgen/usage"
)

// A real shell tries the whole scripts in internal/cli. This is what only an unusual help text shows.
func TestScripts(t *testing.T) {
	scripts, err := completion.Scripts([]usage.Command{{
		Name: "move", Synopsis: "Don't: move", Usage: "move ADDRESS [options]",
		Flags: []usage.Flag{{Name: "to", Value: "node", Usage: `[it's] a\b: h1; may be repeated`}, {Name: "on", Value: "a|b", Usage: "x"}},
	}})
	require.NoError(t, err)
	require.Contains(t, scripts["consul-vip.bash"], "\n            '-on=a|b'\n")
	require.Contains(t, scripts["_consul-vip"], `'move:Don'\''t\: move'`)
	require.Contains(t, scripts["_consul-vip"], `'*-to=[\[it'\''s\] a\\b\: h1; may be repeated]:node:_consul_vip_nodes'`)
	require.Contains(t, scripts["_consul-vip"], `'-on=[x]:value:(a b)'`)
	require.Contains(t, scripts["consul-vip.fish"], `-o to -x -a '(__consul_vip_nodes)' -d '[it\'s] a\\b: h1; may be repeated'`)
	require.Contains(t, scripts["consul-vip.fish"], `-o on -x -a 'a b' -d 'x'`)
}
