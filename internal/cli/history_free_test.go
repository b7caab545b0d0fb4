package cli

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestSinceWhenALockIsFree(t *testing.T) {
	pairs := []pair{
		{"web/10.0.0.1/.lock", []byte(`{"state":"held","node":"h1","session":"s1"}`), ""},
		{"web/10.0.0.2/.lock", []byte(`{"state":"released","node":"h1","at":"2026-01-03T00:00:00Z"}`), ""},
		{"web/10.0.0.3/.lock", []byte(`{"state":"held","node":"h1","session":"s1"}`), ""},
		{"web.history/h1", []byte(`{"entries":[{"kind":"acquired","time":"2026-01-01T00:00:00Z","to":"h1","addresses":["10.0.0.1","10.0.0.3"]}]}`), ""},
		{"web.history/h2", []byte(`{"entries":[{"kind":"lapsed","time":"2026-01-02T03:04:05Z","cause":"unknown","addresses":["10.0.0.1"]}]}`), ""},
	}
	local := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC).Local().Format(time.RFC3339)
	for command, want := range map[string]string{
		"status 10.0.0.1":       "Its lock has been free since " + local + ", when h1 lost it.",
		"status 10.0.0.1 -json": `"since": "2026-01-02T03:04:05Z"`,
		"status 10.0.0.2 -json": `"since": "2026-01-03T00:00:00Z"`,
		"history 10.0.0.1":      local + "  10.0.0.1   h1    -",
		"history 10.0.0.3":      "its lock is free, and no member has recorded since when",
	} {
		_, out := ask(t, pairs, command)
		assert.Contains(t, out, want, command)
	}
	_, out := ask(t, pairs, "status 10.0.0.3 -json")
	assert.NotContains(t, out, `"since"`)
}
