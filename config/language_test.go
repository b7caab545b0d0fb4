package config

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/stretchr/testify/require"
)

// TestFullExampleIsFull checks that examples/full.hcl, the operators' reference, has every
// key of the language.
func TestFullExampleIsFull(t *testing.T) {
	src, err := os.ReadFile("../examples/full.hcl")
	require.NoError(t, err)
	file, diags := hclsyntax.ParseConfig(src, "full.hcl", hcl.InitialPos)
	require.False(t, diags.HasErrors(), "%v", diags)

	want := language()
	want["pool.require"] = true // a key of a vip, without which the check would be unused
	require.Equal(t, want, keys("", file.Body.(*hclsyntax.Body)))
}

// TestEveryKeyHasAVariable checks that each key's variable follows the rule in docs/reference/configuration.md, and that
// the examples there are right.
func TestEveryKeyHasAVariable(t *testing.T) {
	var want []string
	for path := range language() {
		switch {
		case strings.HasSuffix(path, "."), strings.HasPrefix(path, "check."), strings.HasPrefix(path, "hook."), strings.HasPrefix(path, "group."), strings.HasPrefix(path, "pool."): // blocks, and those with a name
		case path == "vip.require", path == "host_check.witnesses": // lists
		case strings.HasPrefix(path, "vip.host_check."): // as at the top level
		default:
			want = append(want, "CONSUL_VIP_"+strings.ToUpper(strings.ReplaceAll(path, ".", "_")))
		}
	}
	want = append(want, VIPsVariable, PoolVariable)
	var got, rows []string
	for _, v := range variables() {
		require.False(t, strings.HasPrefix(v.name, hookPrefix), v.name)
		got = append(got, v.name)
		rows = append(rows, row(v))
	}
	require.ElementsMatch(t, want, got)

	doc, err := os.ReadFile("../docs/reference/configuration.md")
	require.NoError(t, err)
	examples := regexp.MustCompile("(?m)^\\| `CONSUL_VIP_.*$").FindAllString(string(doc), -1)
	require.NotEmpty(t, examples)
	require.Subset(t, rows, examples, "the table of variables")
}

// row is the line of a variable in the documentation.
func row(v variable) string {
	if v.name == PoolVariable {
		return "| `" + v.name + "` | `pool \"default\" { addresses }`, if no file has a pool |"
	}
	if v.path == nil {
		return "| `" + v.name + "` | an empty `vip` block for each address, if no file has one |"
	}
	key := v.key()
	for _, block := range slices.Backward(v.path[:len(v.path)-1]) {
		key = block + " { " + key + " }"
	}
	return "| `" + v.name + "` | `" + key + "` |"
}

// language returns all keys and blocks, with their paths. Those of blocks end with a dot.
func language() map[string]bool {
	known := make(map[string]bool)
	for path, raw := range map[string]any{
		"": rawConfig{}, "consul.": rawConsul{}, "http.": rawHTTP{}, "vip.": rawVIP{}, "vip.announce.": rawAnnounce{},
		"host_check.": rawHostCheck{}, "check.": rawCheck{}, "hook.": rawHook{}, "group.": rawGroup{}, "pool.": rawPool{}, "vip.host_check.": rawHostCheck{},
	} {
		schema, _ := gohcl.ImpliedBodySchema(raw)
		for _, attribute := range schema.Attributes {
			known[path+attribute.Name] = true
		}
		for _, block := range schema.Blocks {
			known[path+block.Type+"."] = true
		}
	}
	return known
}

// keys returns the keys and blocks of a body, with their paths.
func keys(path string, body *hclsyntax.Body) map[string]bool {
	found := make(map[string]bool)
	for name := range body.Attributes {
		found[path+name] = true
	}
	for _, block := range body.Blocks {
		found[path+block.Type+"."] = true
		for key := range keys(path+block.Type+".", block.Body) {
			found[key] = true
		}
	}
	return found
}
