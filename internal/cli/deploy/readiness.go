package deploy

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/nomad/api"

	"github.com/consul-vip/consul-vip/internal/lib/lastwords"
	"github.com/consul-vip/consul-vip/internal/lib/printable"
)

// The values of Nomad's API for which its client has no constants.
const (
	taskRunning  = "running"
	checkSuccess = "success"
	checkFailure = "failure"
)

// readiness is what Nomad knows of an agent.
type readiness struct {
	task    *api.TaskState
	check   api.AllocCheckStatus // of /readyz; zero unless the task runs
	unasked error                // why the client has not told the result of that check
}

func (r readiness) ready() bool { return r.check.Status == checkSuccess }

// undecided reports whether the agent is neither ready nor known to have failed, as in the first seconds of an allocation.
func (r readiness) undecided() bool {
	return !r.ready() && r.check.Status != checkFailure && !r.task.Failed && (r.task.Restarts == 0 || r.task.State == taskRunning)
}

// answers reports whether the agent itself has given the result of the check. Otherwise the check has reached nobody.
func (r readiness) answers() bool { return r.check.StatusCode != 0 }

// lastFailure returns the latest event at which the task has ended or failed to start, or nil.
func (r readiness) lastFailure() *api.TaskEvent {
	failures := []string{api.TaskTerminated, api.TaskDriverFailure, api.TaskSetupFailure, api.TaskFailedValidation}
	for _, e := range slices.Backward(r.task.Events) {
		if slices.Contains(failures, e.Type) {
			return e
		}
	}
	return nil
}

// exitsByItself reports whether the agent's last words are in its log. A signal leaves none.
func (r readiness) exitsByItself() bool {
	e := r.lastFailure()
	return !r.answers() && e != nil && e.Type == api.TaskTerminated && e.ExitCode != 0 && e.Signal == 0
}

// why returns why the agent is not ready, as the end of a sentence about its host, or nil. log may be empty.
func (r readiness) why(log string) error {
	failure := r.lastFailure()
	switch {
	case r.ready():
		return nil
	case r.answers():
		return fmt.Errorf("is not ready: %s", oneLine(r.check.Output))
	case failure != nil && failure.Type == api.TaskTerminated:
		lines := strings.Split(log, "\n")
		slices.Reverse(lines)
		return fmt.Errorf("has an agent that exits: %s", oneLine(cmp.Or(lastwords.In(lines), failure.DisplayMessage)))
	case failure != nil:
		return fmt.Errorf("cannot start the agent: %s", oneLine(failure.DisplayMessage))
	case r.unasked != nil:
		return fmt.Errorf("does not answer: %w", r.unasked)
	case r.check.Status == checkFailure:
		return fmt.Errorf("has an agent that does not answer: %s", oneLine(r.check.Output))
	case r.task.State == taskRunning:
		return errors.New("has not checked its agent yet")
	}
	return errors.New("has not started the agent")
}

func oneLine(text string) string { return printable.Line(strings.TrimSpace(text)) }
