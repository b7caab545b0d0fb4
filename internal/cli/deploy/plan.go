package deploy

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/nomad/api"

	"github.com/consul-vip/consul-vip/internal/cli/verdict"
	"github.com/consul-vip/consul-vip/internal/lib/printable"
)

// plan is what Nomad would do with a job.
type plan struct{ *api.JobPlanResponse }

// steps returns how many allocations the plan would place, replace or stop.
func (p plan) steps() api.DesiredUpdates {
	if p.Annotations == nil || p.Annotations.DesiredTGUpdates[jobName] == nil {
		return api.DesiredUpdates{}
	}
	return *p.Annotations.DesiredTGUpdates[jobName]
}

// objections returns the harm that a plan of all clients does to other jobs, and the clients on which the agent does not fit.
func (p plan) objections() (found []objection) {
	var evicted []string
	if p.Annotations != nil {
		for _, a := range p.Annotations.PreemptedAllocs {
			evicted = append(evicted, fmt.Sprintf("the job %s from %s", a.JobID, a.NodeName))
		}
	}
	slices.Sort(evicted)
	if evicted != nil {
		found = append(found, objectionOf("the agents would evict "+printable.List(slices.Compact(evicted), verdict.Listed),
			"Make room, or lower -cpu or -memory. To evict it, add -force."))
	}
	if m := p.FailedTGAllocs[jobName]; m != nil && m.NodesExhausted > 0 {
		lacks := strings.Join(slices.Sorted(maps.Keys(m.DimensionExhausted)), " and ")
		found = append(found, objectionOf(fmt.Sprintf("%d of the clients would have no agent, for lack of %s", m.CoalescedFailures+1, lacks),
			"Make room, or lower -cpu or -memory. To do without those agents, add -force."))
	}
	return found
}

// probe returns a job whose plan tells whether one of some clients may run an agent, or without hosts whether any may.
//
// The plan of an update does not tell: it counts an agent that a new constraint or driver rules out as replaced, and each version
// of Nomad counts the placements differently. Under another name the job has no allocations, and all versions agree.
func probe(job *api.Job, hosts []host) *api.Job {
	other := clone(job)
	other.ID = new(jobName + "-probe")
	other.Name = other.ID
	var ids []string
	for _, h := range hosts {
		ids = append(ids, h.id)
	}
	if ids != nil {
		other.Constraints = append(other.Constraints, api.NewConstraint("${node.unique.id}", api.ConstraintSetContainsAny, strings.Join(ids, ",")))
	}
	return other
}

// whyNowhere returns why the plan of a [probe] has no client, or "" if it has one. A client that is only full counts as one,
// because the probe needs room beside the agent.
func (p plan) whyNowhere() string {
	failed := p.FailedTGAllocs[jobName]
	switch {
	case p.steps().Place > 0, failed != nil && failed.NodesExhausted > 0:
		return ""
	case failed == nil:
		return "the node pool has no client that is ready"
	}
	reasons := slices.DeleteFunc(slices.Sorted(maps.Keys(failed.ConstraintFiltered)), func(reason string) bool {
		return strings.HasPrefix(reason, "${node.unique.id}") || strings.HasPrefix(reason, "computed class")
	})
	if len(reasons) == 0 {
		return "it is not in the node pool"
	}
	return "ruled out by " + strings.Join(reasons, ", ")
}

// dropped returns the groups and tasks of the running job that the printed one lacks.
func dropped(running *api.Job) (parts []string) {
	for _, group := range running.TaskGroups {
		if *group.Name != jobName {
			parts = append(parts, "the group "+*group.Name)
			continue
		}
		for _, task := range group.Tasks {
			if task.Name != jobName {
				parts = append(parts, "the task "+task.Name)
			}
		}
	}
	return parts
}
