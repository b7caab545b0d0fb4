package scene

import (
	"fmt"
	"regexp"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// consulStalled matches what a command says when a stall has cost Consul its leader, or has held up Consul's agent.
var consulStalled = regexp.MustCompile(`leadership lost|Consul does not answer: [^"\n]*timed out`)

// RunPastStalls runs a command that needs a healthy Consul. It repeats the command if a stall of the machine has made Consul fail it.
func (cli CLI) RunPastStalls(h *lab.Host, c lab.Command) ([]byte, error) {
	cli.s.T.Helper()
	for try := 1; ; try++ {
		began := time.Now()
		out, err := h.Run(cli.s.T.Context(), c)
		took, stalled := time.Since(began), stalls.Stalled(began, time.Now())
		if try == mostTries || !failedByStall(out, err, stalled, took) {
			return out, err
		}
		cli.s.T.Logf("repeating a command, because the machine stalled for %v of %v: %v", stalled, took, err)
	}
}

// failedByStall needs both signs: the command blames Consul, and the lab has measured a stall.
func failedByStall(out []byte, err error, stalled, took time.Duration) bool {
	return err != nil && consulStalled.MatchString(fmt.Sprintf("%s\n%v", out, err)) && excuses(stalled, took)
}
