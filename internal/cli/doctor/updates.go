package doctor

import (
	"context"

	"github.com/consul-vip/consul-vip/internal/report/status"
	"github.com/consul-vip/consul-vip/internal/system/nomad"
)

// taskUpdates decides whether the agent can tell an update of its job from a stop.
type taskUpdates struct {
	nomad.Access
	version nomad.Version // of the nomad on PATH; nil if it is unknown or does not matter
}

// taskAPISuffices is the first version of Nomad whose servers accept the identity of an allocation that they are stopping.
var taskAPISuffices = []int{1, 6, 4}

// readUpdates asks the agent, because only the agent has the task's identity and certificates. It returns nil if the agent does not tell.
func readUpdates(ctx context.Context, socket string) *taskUpdates {
	ask, cancel := context.WithTimeout(ctx, agentTimeout)
	defer cancel()
	access, err := status.GetNomadAccess(ask, socket)
	if err != nil {
		return nil
	}
	u := &taskUpdates{Access: access}
	if u.TaskAPI && !u.HTTP {
		run, cancel := context.WithTimeout(ctx, nomadTimeout)
		defer cancel()
		u.version, _ = nomad.InstalledVersion(run) // the finding says that it is unknown
	}
	return u
}

// nomadUpdates finds an agent that hands its addresses over at each update of its job.
func nomadUpdates(f *Facts) []Finding {
	if f.Task == nil || f.Task.updates == nil {
		return nil
	}
	u := f.Task.updates
	found := "the agent cannot read its allocation in Nomad"
	switch {
	case u.HTTP, u.TaskAPI && u.version != nil && !u.version.Before(taskAPISuffices...):
		return ok("the agent can read its allocation, so an update of the job moves no address")
	case u.Outage:
		return skipped("Nomad's servers do not answer the agent")
	case u.TaskAPI && u.version == nil:
		return skipped("Nomad's version is unknown; before 1.6.4, the job needs %s", u.Needs)
	case u.TaskAPI:
		found = "only Nomad's Task API answers the agent, and before Nomad 1.6.4 it refuses during an update"
	}
	return []Finding{{
		Status: Warning, Found: found, Cost: "each update of the job moves this host's addresses, which breaks their connections",
		Fix: "give the job " + u.Needs + "; see docs/guides/nomad.md#a-token-for-nomad",
	}}
}
