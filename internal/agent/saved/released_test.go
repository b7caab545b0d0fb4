package saved

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/agent/discovery"
	"github.com/consul-vip/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/internal/system/health"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// The addresses that the format 8 has added.
const stolen, contested = "fd77::186", "10.77.0.187"

// retired matches the flags that only told agents before 0.15.0 what a member was able to do.
var retired = regexp.MustCompile(`\.value\.(moves|awaits_bids|skips_idle)$`)

// TestReleasedFiles opens the files that h1 left at its second planned restart, in the clusters that
// internal/compat/testdata/stored/README.md describes. These files never change.
func TestReleasedFiles(t *testing.T) {
	for commit, format := range map[string]int{"e243ec7": 5, "fccf9cb": 6, "cce6d65": 7, "63a47c6": 8, "2396298": 9, "10fe7e03": 10} {
		t.Run(commit, func(t *testing.T) {
			data, err := os.ReadFile("testdata/" + commit + ".json")
			require.NoError(t, err)
			s, err := decode(data)
			require.NoError(t, err)

			vip := func(n int) string { return fmt.Sprint("10.77.0.", 100+10*format+n) }
			prefix, keys := fmt.Sprint("format-", format), s.Keys
			assert.Equal(t, []string{"h1", prefix}, []string{s.Node, s.Prefix})
			assert.Equal(t, []string{"h2", kv.Nobody}, []string{keys.Pin(vip(1)), keys.Pin(vip(2))})
			assert.Equal(t, []bool{false, false, true}, []bool{keys.Drained("h1"), keys.Drained("h2"), keys.Drained("h3")})
			assert.Equal(t, "h2", keys.ServedBy(vip(1)))
			assert.Equal(t, kv.RecordReleased, keys.Locks[vip(2)].Record.State)
			macs := []string{"02:00:00:00:00:02"}
			var left []netip.Addr
			for _, n := range []int{0, 3, 4, 5} {
				assert.Equal(t, "h1", keys.ServedBy(vip(n)))
				left = append(left, netip.MustParseAddr(vip(n)))
			}
			if format >= 8 {
				left, macs = append(left, netip.MustParseAddr(fmt.Sprint("fd77::", 106+10*format))), append(macs, "02:00:00:00:02:02")
			}
			assert.Equal(t, peer.ParseMACs(macs), peer.MACsOf(keys, "h2"))
			assert.ElementsMatch(t, left, s.Left)
			assert.Len(t, s.Adoptions, 1)
			assert.Equal(t, map[string]health.State{"web": {Known: true, Fit: true}}, s.Checks)
			assert.Contains(t, s.Instances, discovery.Instance{
				ID: prefix + "-web", Service: prefix + "-web", Tags: []string{"consul-vip.address=" + vip(5)}, Health: discovery.Healthy,
			})

			rewritten, err := s.encode()
			require.NoError(t, err)
			got := leavesOf(t, rewritten)
			for path, value := range leavesOf(t, data) {
				if !retired.MatchString(path) {
					assert.Equal(t, value, got[path], "%s after a rewrite", path)
				}
			}
		})
	}
}

// TestReleasedFaults has an IPv6 address that was taken from a dead host, and a contested address.
func TestReleasedFaults(t *testing.T) {
	data, err := os.ReadFile("testdata/63a47c6.json")
	require.NoError(t, err)
	s, err := decode(data)
	require.NoError(t, err)

	assert.Equal(t, "h1", s.Keys.ServedBy(stolen))
	record := s.Keys.Locks[stolen].Record
	assert.Equal(t, "h4", record.TookFrom)
	assert.Equal(t, &kv.Unheard{Node: "h4", Member: 43}, record.Unheard)
	require.Len(t, record.Silent, 1)
	assert.Equal(t, "h4", record.Silent[0].Node)

	record = s.Keys.Locks[contested].Record
	require.Equal(t, kv.RecordContested, record.State)
	assert.Equal(t, "02:00:00:00:00:28", record.Contested.MAC)
	assert.Equal(t, 4, record.Contested.Tries)
}

// TestReleasedMeanings has a member whose key says in a field why it is not fit.
func TestReleasedMeanings(t *testing.T) {
	data, err := os.ReadFile("testdata/2396298.json")
	require.NoError(t, err)
	s, err := decode(data)
	require.NoError(t, err)

	want := kv.Meaning{Kind: kv.NotPassing, Check: "web", Result: "Service 'format-9-web' check is critical"}
	assert.Equal(t, want, s.Keys.UnfitMeans("10.77.0.190", "h3"))
}

// TestReleasedFailingHook has an owner whose hook cannot attach its address.
func TestReleasedFailingHook(t *testing.T) {
	const unattached, reason = "10.77.0.208", "hook provider: exit status 1"
	data, err := os.ReadFile("testdata/10fe7e03.json")
	require.NoError(t, err)
	s, err := decode(data)
	require.NoError(t, err)

	assert.True(t, s.Keys.Locks[unattached].Record.Attaching)
	assert.Equal(t, map[string][]string{reason: {unattached}}, s.Keys.Members["h2"].Warning)
	assert.Equal(t, kv.Meaning{Kind: kv.Unattached}, s.Keys.Members["h2"].Meanings[reason])
}

// leavesOf returns each value of a file by its path, also those inside the keys.
func leavesOf(t *testing.T, data []byte) map[string]any {
	t.Helper()
	leaves := map[string]any{}
	var walk func(path string, v any)
	walk = func(path string, v any) {
		var inner map[string]any
		if text, ok := v.(string); ok && json.Unmarshal([]byte(text), &inner) == nil {
			v = inner
		}
		switch v := v.(type) {
		case map[string]any:
			for name, field := range v {
				walk(path+"."+name, field)
			}
		case []any:
			for i, element := range v {
				walk(fmt.Sprintf("%s[%d]", path, i), element)
			}
		default:
			leaves[path] = v
		}
	}
	walk("", string(data))
	require.Contains(t, leaves, ".keys[1].value.node")
	return leaves
}
