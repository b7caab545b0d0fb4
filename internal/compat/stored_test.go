package compat

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// storedFormats has a release of each format, the oldest first. testdata/stored/README.md says what was done with each.
var storedFormats = []string{"a95abac", "6525974", "bc33410", "c1b1038", "e243ec7", "fccf9cb", "cce6d65", "63a47c6", "2396298", "10fe7e03"}

// firstWithHistory is the format that brought the history, and the commands members and pools.
const firstWithHistory = 4

func eachFormat(t *testing.T, test func(t *testing.T, format int, c *storedCluster)) {
	for i, commit := range storedFormats {
		t.Run(commit, func(t *testing.T) { test(t, i+1, serveStored(t, commit)) })
	}
}

// TestStoredKeys checks that the program finds in the keys of each release all that the release itself printed.
func TestStoredKeys(t *testing.T) {
	eachFormat(t, func(t *testing.T, format int, c *storedCluster) {
		commands := []string{"status"}
		if format >= firstWithHistory {
			commands = append(commands, "members", "pools", "history")
		}
		for _, command := range commands {
			var then []object
			c.read(t, command+".json", &then)
			now := c.rows(t, command)
			require.NotEmpty(t, then, command)
			require.Len(t, now, len(then), command)
			for i, row := range then {
				delete(row, "note") // the command's own words
				assertHas(t, fmt.Sprintf("%s[%d]", command, i), row, now[i])
			}
		}
	})
}

// TestStoredDecisions checks the pin, the drain and the parked address, also for the releases that lacked the commands to show them.
func TestStoredDecisions(t *testing.T) {
	eachFormat(t, func(t *testing.T, format int, c *storedCluster) {
		pinned, parked := fmt.Sprint("10.77.0.", 101+10*format), fmt.Sprint("10.77.0.", 102+10*format)
		status := c.rows(t, "status")
		assertHas(t, "pinned", object{"pin": "h2", "state": "held", "node": "h2", "job": "ingress"}, rowWith(t, status, "vip", pinned))
		assertHas(t, "parked", object{"pin": "-", "state": "free", "node": nil}, rowWith(t, status, "vip", parked))
		assert.Contains(t, rowWith(t, status, "vip", parked)["note"], "released by h1", "only the note shows a final record")

		members := c.rows(t, "members")
		for node, drained := range map[string]bool{"h1": false, "h2": false, "h3": true} {
			assertHas(t, node, object{"state": "alive", "version": storedFormats[format-1], "drained": drained}, rowWith(t, members, "node", node))
		}
	})
}

// TestStoredFaults has what the format 8 has added: an IPv6 address that was taken from a dead host, and a contested address.
func TestStoredFaults(t *testing.T) {
	const stolen, contested = "fd77::186", "10.77.0.187"
	c := serveStored(t, "63a47c6")
	status, history := c.rows(t, "status"), c.rows(t, "history")

	row := rowWith(t, status, "vip", stolen)
	assertHas(t, "stolen", object{"state": "held", "node": "h1", "host": "fe80::ff:fe00:1", "moved": object{"from": "h4", "cause": "dead-host"}}, row)
	assert.Contains(t, row["note"], "taken over from h4")
	assertHas(t, "death", object{"addresses": []any{stolen}, "from": "h4", "to": "h1", "down_ms": 853.341}, rowWith(t, history, "cause", "dead-host"))
	assertHas(t, "h4", object{"state": "gone"}, rowWith(t, c.rows(t, "members"), "node", "h4"))

	row = rowWith(t, status, "vip", contested)
	assertHas(t, "contested", object{"state": "free", "node": nil}, row)
	assert.Contains(t, row["note"], "contested by 02:00:00:00:00:28 since 2027-01-05T19:04:43Z")
	assertHas(t, "conflict", object{"addresses": []any{contested}, "from": "h1", "to": ""}, rowWith(t, history, "cause", "conflict"))
}

// TestStoredFailingHook has what the format 10 has added: an owner whose hook cannot attach its address.
func TestStoredFailingHook(t *testing.T) {
	row := rowWith(t, serveStored(t, "10fe7e03").rows(t, "status"), "vip", "10.77.0.208")
	assertHas(t, "unattached", object{"state": "held", "node": "h2"}, row)
	assert.Contains(t, row["note"], "failing on h2")
}

// TestStoredMovesWithoutAHistory has the formats whose records tell the last move, without a cause.
func TestStoredMovesWithoutAHistory(t *testing.T) {
	for commit, want := range map[string]object{
		"6525974": {"time": "2027-01-05T04:43:28Z", "addresses": []any{"10.77.0.120"}},
		"bc33410": {"time": "2027-01-05T04:43:07Z", "addresses": []any{"10.77.0.130", "10.77.0.133", "10.77.0.134", "10.77.0.135"}},
	} {
		want["from"], want["detail"] = "h2", "stopped without releasing it"
		assertHas(t, commit, want, rowWith(t, serveStored(t, commit).rows(t, "history"), "to", "h1"))
	}
}

// rowWith returns the first row in which a field has a value.
func rowWith(t *testing.T, rows []object, field, value string) object {
	t.Helper()
	i := slices.IndexFunc(rows, func(row object) bool { return row[field] == value })
	require.NotEqual(t, -1, i, "no row has the %s %q: %v", field, value, rows)
	return rows[i]
}

// assertHas asserts that a JSON value has all of another one. Its objects may have further fields.
func assertHas(t *testing.T, path string, want, got any) {
	t.Helper()
	switch want := want.(type) {
	case object:
		got, _ := got.(object)
		for name, value := range want {
			assertHas(t, path+"."+name, value, got[name])
		}
	case []any:
		if got, _ := got.([]any); assert.Len(t, got, len(want), path) {
			for i, value := range want {
				assertHas(t, fmt.Sprintf("%s[%d]", path, i), value, got[i])
			}
		}
	default:
		assert.Equal(t, want, got, path)
	}
}
