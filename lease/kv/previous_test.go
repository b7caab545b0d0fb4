package kv

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestAllowsKeeping(t *testing.T) {
	const own = `{"state":"held","node":"h1","session":"s1","keep":"k"}`
	for name, test := range map[string]struct {
		record, session string
		want            bool
	}{
		"still held":            {own, "s1", true},
		"free":                  {own, "", true},
		"being acquired again":  {`{"state":"held","node":"h1","session":"s2","keep":"l","before":[{"node":"h1","keep":"k"}]}`, "s2", true},
		"left as contested":     {`{"state":"contested","node":"h2","contested":{},"before":[{"node":"h1","keep":"k"}]}`, "", true},
		"another member's":      {`{"state":"held","node":"h2","session":"s2","before":[{"node":"h1","keep":"k"}]}`, "s2", false},
		"another program's":     {own, "s9", false},
		"of an earlier hold":    {`{"state":"held","node":"h1","session":"s1","keep":"j"}`, "", false},
		"released by the next":  {`{"state":"released","node":"h2"}`, "", false},
		"overwritten or absent": {``, "", false},
	} {
		l := Lock{Session: test.session, Record: ParseRecord([]byte(test.record))}
		assert.Equal(t, test.want, l.AllowsKeeping("h1", "k"), name)
		assert.False(t, l.AllowsKeeping("h1", ""), name)
	}
}
