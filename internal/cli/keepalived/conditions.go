package keepalived

import (
	"maps"
	"slices"
	"strings"

	"github.com/consul-vip/consul-vip/internal/lib/printable"
)

// maxListedIDs limits the config-ids that a warning names.
const maxListedIDs = 10

// conditions applies the conditions of lines: @ID for that config-id only, or @^ID for all others.
type conditions struct {
	id       string          // this host's
	named    map[string]bool // the config-ids in the conditions so far
	first    position        // of the first condition
	selected bool            // a line with a condition was for this host
}

// apply removes the condition from a line. It returns "" if the line is for another host.
func (c *conditions) apply(at position, text string) string {
	condition, ok := strings.CutPrefix(text, "@")
	if !ok {
		return text
	}
	if len(c.named) == 0 {
		c.first = at
	}
	id, rest := cutBlank(condition)
	id, negated := strings.CutPrefix(id, "^")
	c.named[id] = true
	if (id == c.id) == negated {
		return ""
	}
	c.selected = true
	return rest
}

// explain notes for which host the lines were read. It warns if keepalived probably runs with another
// config-id. The second host of a file with only @ID and @^ID needs no name of its own.
func (c *conditions) explain(out *output) {
	if len(c.named) == 0 {
		return
	}
	out.explain("Lines that begin with @ were read as on the host %q; -config-id selects another one.", c.id)
	if c.named[c.id] || c.selected && len(c.named) == 1 {
		return
	}
	listed := printable.List(slices.Sorted(maps.Keys(c.named)), maxListedIDs)
	out.top.warn(&directive{at: c.first, words: []string{"@"}}, "no condition names this host, %q; the file has %s. "+
		"If keepalived runs with --config-id (-i), give import the same value with -config-id", c.id, listed)
}
