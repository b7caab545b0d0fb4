package deploy

// With raw_exec, the job names the version that has printed it, but each client runs the binary that it has. Nomad does not notice
// when that binary is replaced, so the job must change once more to restart the agents.

import (
	"fmt"

	"github.com/hashicorp/nomad/api"

	"github.com/consul-vip/consul-vip/internal/cli/job"
	"github.com/consul-vip/consul-vip/internal/system/nomad"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// restartKey is a key in the task's metadata whose only purpose is to change.
const restartKey = "consul_vip_restart"

func versionOf(j *api.Job) string { return job.Task(j).Meta[job.VersionKey] }

// behind describes each of some members whose release is older than the one that has printed a job. A job with an image names no
// release. A newer agent is no fault, because the clients get a new binary first.
func behind(j *api.Job, keys *kv.State, members []string) (texts []string) {
	wanted, _ := nomad.ParseVersion(versionOf(j))
	for _, node := range members {
		runs := keys.Members[node].Version
		if v, _ := nomad.ParseVersion(runs); v.Before(wanted...) {
			texts = append(texts, node+" runs "+runs)
		}
	}
	return texts
}

// keepRestart gives a new job the restartKey of the current one, so that an unchanged job stays unchanged.
func keepRestart(next, current *api.Job) {
	if value := job.Task(current).Meta[restartKey]; value != "" && versionOf(next) != "" && versionOf(next) == versionOf(current) {
		job.Task(next).Meta[restartKey] = value
	}
}

// restartAfter makes a new job restart the agents of an earlier one. A run that resumes this one gets the same job.
func restartAfter(next, earlier *api.Job) {
	job.Task(next).Meta[restartKey] = fmt.Sprint(*earlier.JobModifyIndex)
}
