package state

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// When all members stop at once, an owner transfers the lock to a member that is stopping too.
// No record that this leaves may read like a crash, neither in status nor for the next owner.
func TestUnfinishedHandoverIsNoCrash(t *testing.T) {
	handover := Record{State: RecordHandover, From: "h1", Node: "h2", Session: "s2", Reason: "received SIGTERM", Cause: "stop"}
	const interrupted = "stopped during the handover from h1"
	for name, test := range map[string]struct {
		left                Record
		node, reason, cause string
	}{
		"h2 never saw the lock":            {handover, "h2", interrupted, "dead-process"},
		"h2 released it without serving":   {handover.Unserved(), "h1", "received SIGTERM", "stop"},
		"h3 acquired it and stopped again": {handover.Orphaned().Unserved(), "h2", interrupted, "dead-process"},
	} {
		s := keys{"a/.lock": string(test.left.Encode())}.state()
		assert.Equal(t, []string{"given up by " + test.node + ": " + test.reason, "no members"}, s.Remarks("a"), name)
		assert.Equal(t, &Moved{From: test.node, Reason: test.reason, Cause: test.cause}, test.left.Orphaned().MovedFrom("", 0), name)
	}
}
