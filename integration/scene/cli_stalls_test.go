package scene

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestFailedByStall(t *testing.T) {
	const (
		took      = 4 * time.Second
		agentHung = "Consul does not answer: asking the agent for its node name: 127.0.0.1:8500: timed out"
	)
	exit := errors.New("exit status 1")
	lostWrite := errors.New("exit status 1: raft apply failed: leadership lost while committing log")
	for name, c := range map[string]struct {
		out     string
		err     error
		stalled time.Duration
		want    bool
	}{
		"a write is lost":         {err: lostWrite, stalled: took / 2, want: true},
		"Consul's agent hangs":    {out: agentHung, err: exit, stalled: took / 2, want: true},
		"the machine was in time": {err: lostWrite, stalled: took / 10},
		"the command succeeds":    {out: agentHung, stalled: took / 2},
		"the program was late":    {err: errors.New("exit status 1: timed out after 15s"), stalled: took / 2},
		"Consul is down":          {out: "Consul does not answer: connection refused\nchecks: timed out", err: exit, stalled: took / 2},
	} {
		assert.Equal(t, c.want, failedByStall([]byte(c.out), c.err, c.stalled, took), name)
	}
}
