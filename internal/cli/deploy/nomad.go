package deploy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/nomad/api"

	"github.com/consul-vip/consul-vip/internal/system/nomad"
)

// jobName is the name of the printed job, of its only group, and of its only task.
const jobName = "consul-vip"

const (
	// serverTimeout exceeds the 5 s for which Nomad holds a request while it has no leader.
	serverTimeout = 15 * time.Second
	// clientTimeout limits a request that the servers pass on to a client, which may be dead.
	clientTimeout = 2 * time.Second
	// logTail is how much of the end of an agent's log is read, in bytes. It covers a start with all its warnings.
	logTail = 32 << 10
)

// Nomad is the agents' job in a Nomad cluster. It is not safe for concurrent use.
type Nomad struct {
	api         *api.Client
	consulNodes map[string]string // see [client].consulNode; by node ID
}

// NewNomad returns the job in the namespace and the region of a configuration.
func NewNomad(c *api.Config) (*Nomad, error) {
	client, err := api.NewClient(c)
	if err != nil {
		return nil, fmt.Errorf("setting up the client for Nomad: %w", err)
	}
	return &Nomad{api: client, consulNodes: map[string]string{}}, nil
}

// The rules of a policy for Nomad, each for the requests that need it.
const (
	readJob   = "the capability read-job"
	submitJob = "the capability submit-job"
	readLogs  = "the capability read-logs"
	readNodes = `node { policy = "read" }`
)

// request is a request to Nomad, as its error describes it.
type request struct {
	activity, needs string
}

// read sends a request that the servers answer.
func (r request) read[T any](ctx context.Context, send func(*api.QueryOptions) (T, *api.QueryMeta, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, serverTimeout)
	defer cancel()
	answer, _, err := send(new(api.QueryOptions).WithContext(ctx))
	return answer, r.failed(err)
}

func (r request) write[T any](ctx context.Context, send func(*api.WriteOptions) (T, *api.WriteMeta, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, serverTimeout)
	defer cancel()
	answer, _, err := send(new(api.WriteOptions).WithContext(ctx))
	return answer, r.failed(err)
}

// failed wraps an error, which may be nil.
func (r request) failed(err error) error {
	switch {
	case err == nil:
		return nil
	case httpStatus(err) == http.StatusForbidden:
		return fmt.Errorf("%s: %w; NOMAD_TOKEN needs %s", r.activity, err, r.needs)
	}
	return fmt.Errorf("%s: %w", r.activity, err)
}

func httpStatus(err error) int {
	refused, _ := errors.AsType[api.UnexpectedResponseError](err)
	return refused.StatusCode()
}

// Version returns the version of the oldest server, such as "1.6.3".
func (n *Nomad) Version(ctx context.Context) (string, error) {
	servers, err := request{"asking Nomad for its version", readNodes}.read(ctx, func(q *api.QueryOptions) (*api.ServerMembers, *api.QueryMeta, error) {
		servers, err := n.api.Agent().MembersOpts(q)
		return servers, nil, err
	})
	if err != nil {
		return "", err
	}
	var oldest nomad.Version
	for _, m := range servers.Members {
		v, err := nomad.ParseVersion(m.Tags["build"])
		if err == nil && m.Status == "alive" && (oldest == nil || v.Before(oldest...)) {
			oldest = v
		}
	}
	if oldest == nil {
		return "", errors.New("no server of Nomad tells its version; name it with -nomad-version")
	}
	return fmt.Sprintf("%d.%d.%d", oldest[0], oldest[1], oldest[2]), nil
}

// parse has Nomad read a job. The job gets no defaults, so that its namespace and region are those of the environment.
func (n *Nomad) parse(ctx context.Context, text string) (*api.Job, error) {
	return request{"having Nomad read the job", submitJob}.write(ctx, func(w *api.WriteOptions) (*api.Job, *api.WriteMeta, error) {
		job := new(api.Job)
		meta, err := n.api.Raw().Write("/v1/jobs/parse", &api.JobsParseRequest{JobHCL: text}, job, w)
		return job, meta, err
	})
}

func (n *Nomad) versions(ctx context.Context) (versions, error) {
	all, err := request{"reading the job's versions", readJob}.read(ctx, func(q *api.QueryOptions) ([]*api.Job, *api.QueryMeta, error) {
		all, _, meta, err := n.api.Jobs().Versions(jobName, false, q)
		return all, meta, err
	})
	if httpStatus(err) == http.StatusNotFound {
		return nil, nil
	}
	return all, err
}

// current returns the current version. The error is errReplaced if the job was purged.
func (n *Nomad) current(ctx context.Context) (*api.Job, error) {
	job, err := request{"reading the job", readJob}.read(ctx, func(q *api.QueryOptions) (*api.Job, *api.QueryMeta, error) {
		return n.api.Jobs().Info(jobName, q)
	})
	if httpStatus(err) == http.StatusNotFound {
		return nil, errReplaced
	}
	return job, err
}

func (n *Nomad) plan(ctx context.Context, job *api.Job) (plan, error) {
	answer, err := request{"planning the job", submitJob}.write(ctx, func(w *api.WriteOptions) (*api.JobPlanResponse, *api.WriteMeta, error) {
		return n.api.Jobs().Plan(job, true, w)
	})
	return plan{answer}, err
}

// differs reports whether a job would be a new version.
func (n *Nomad) differs(ctx context.Context, job *api.Job) (bool, error) {
	p, err := n.plan(ctx, job)
	return err == nil && p.Diff.Type != "None", err
}

// register replaces the version that has an index, and returns the index of the new one. source is what Nomad's web interface shows.
func (n *Nomad) register(ctx context.Context, job *api.Job, source string, index uint64) (uint64, error) {
	options := &api.RegisterOptions{EnforceIndex: true, ModifyIndex: index, Submission: &api.JobSubmission{Source: source, Format: "hcl2"}}
	answer, err := request{"registering the job", submitJob}.write(ctx, func(w *api.WriteOptions) (*api.JobRegisterResponse, *api.WriteMeta, error) {
		return n.api.Jobs().RegisterOpts(job, options, w)
	})
	if err != nil {
		return 0, err
	}
	return answer.JobModifyIndex, nil
}

// revert replaces a version by a copy of an earlier one, and returns the index of that copy.
func (n *Nomad) revert(ctx context.Context, from, to uint64) (uint64, error) {
	answer, err := request{"reverting the job", submitJob}.write(ctx, func(w *api.WriteOptions) (*api.JobRegisterResponse, *api.WriteMeta, error) {
		return n.api.Jobs().Revert(jobName, to, &from, w, "", "")
	})
	if err != nil {
		return 0, err
	}
	return answer.JobModifyIndex, nil
}

// markPassed marks the version with an index as stable. It does nothing if that is no longer the current version, because
// Nomad makes whichever version it marks the current one.
func (n *Nomad) markPassed(ctx context.Context, index uint64) error {
	job, err := n.current(ctx)
	if err != nil || *job.JobModifyIndex != index || *job.Stable {
		return err
	}
	_, err = request{"marking the job as stable", submitJob}.write(ctx, func(w *api.WriteOptions) (*api.JobStabilityResponse, *api.WriteMeta, error) {
		return n.api.Jobs().Stable(jobName, *job.Version, true, w)
	})
	return err
}

// evaluate has Nomad update the next max_parallel clients. From 1.11.1 on it does nothing while Nomad waits for an allocation's health.
func (n *Nomad) evaluate(ctx context.Context) error {
	_, err := request{"evaluating the job", submitJob}.write(ctx, func(w *api.WriteOptions) (string, *api.WriteMeta, error) {
		return n.api.Jobs().ForceEvaluate(jobName, w)
	})
	return err
}

// pending returns the evaluations on which Nomad has not acted yet.
func (n *Nomad) pending(ctx context.Context) ([]*api.Evaluation, error) {
	all, err := request{"reading the job's evaluations", readJob}.read(ctx, func(q *api.QueryOptions) ([]*api.Evaluation, *api.QueryMeta, error) {
		return n.api.Jobs().Evaluations(jobName, q)
	})
	return slices.DeleteFunc(all, func(e *api.Evaluation) bool { return e.Status != api.EvalStatusPending }), err
}

// scheduling reports whether Nomad is about to act on an evaluation. One that waits for its time, such as for stagger, does not count.
func (n *Nomad) scheduling(ctx context.Context) (bool, error) {
	pending, err := n.pending(ctx)
	return slices.ContainsFunc(pending, func(e *api.Evaluation) bool { return e.Wait == 0 && e.WaitUntil.IsZero() }), err
}

// staggeredBefore reports whether an evaluation that waits for stagger is due between now and a time. A new leader of Nomad
// begins each such wait anew, so one that is long overdue does not count.
func (n *Nomad) staggeredBefore(ctx context.Context, end time.Time) (bool, error) {
	pending, err := n.pending(ctx)
	return slices.ContainsFunc(pending, func(e *api.Evaluation) bool {
		due := time.Unix(0, e.CreateTime).Add(e.Wait)
		return e.Wait > 0 && due.Before(end) && time.Since(due) < electionTime
	}), err
}

// awaitScheduler waits until the allocations have the version that was registered last.
func (n *Nomad) awaitScheduler(ctx context.Context) (err error) {
	var busy bool
	await(ctx, electionTime, func() bool {
		busy, err = n.scheduling(ctx)
		return err == nil && !busy
	})
	if busy {
		return errors.New("the job is registered, but Nomad's scheduler does not act on it")
	}
	return err
}

func (n *Nomad) clients(ctx context.Context) ([]client, error) {
	allocs, err := request{"reading the job's allocations", readJob}.read(ctx, func(q *api.QueryOptions) ([]*api.AllocationListStub, *api.QueryMeta, error) {
		return n.api.Jobs().Allocations(jobName, false, q)
	})
	if err != nil {
		return nil, err
	}
	nodes, err := request{"reading Nomad's clients", readNodes}.read(ctx, n.api.Nodes().List)
	if err != nil {
		return nil, err
	}
	clients := clientsOf(nodes, allocs)
	for i := range clients {
		if clients[i].consulNode, err = n.consulNode(ctx, clients[i].id); err != nil {
			return nil, err
		}
	}
	return clients, nil
}

func (n *Nomad) consulNode(ctx context.Context, id string) (string, error) {
	if name, known := n.consulNodes[id]; known {
		return name, nil
	}
	node, err := request{"reading a client of Nomad", readNodes}.read(ctx, func(q *api.QueryOptions) (*api.Node, *api.QueryMeta, error) {
		return n.api.Nodes().Info(id, q)
	})
	if err != nil {
		return "", err
	}
	n.consulNodes[id] = node.Attributes["unique.consul.name"]
	return n.consulNodes[id], nil
}

// readiness returns the state of an agent's task, with the latest result of Nomad's check of /readyz.
func (n *Nomad) readiness(ctx context.Context, a *api.AllocationListStub) readiness {
	r := readiness{task: taskOf(a)}
	if r.task.State != taskRunning {
		return r
	}
	ctx, cancel := context.WithTimeout(ctx, clientTimeout)
	defer cancel()
	checks, err := n.api.Allocations().Checks(a.ID, new(api.QueryOptions).WithContext(ctx))
	r.unasked = request{"asking its Nomad client", readJob}.failed(err)
	for _, check := range checks { // the job has one
		r.check = check
	}
	return r
}

// whyNotReady is [readiness.why] with the agent's log, if that is needed.
func (n *Nomad) whyNotReady(ctx context.Context, a *api.AllocationListStub, r readiness) error {
	if !r.exitsByItself() {
		return r.why("")
	}
	log, err := n.log(ctx, a.ID)
	if err != nil {
		return fmt.Errorf("%w (%w)", r.why(""), err)
	}
	return r.why(log)
}

// log returns the end of an agent's log. The library's own function would first try to reach the client directly.
func (n *Nomad) log(ctx context.Context, allocID string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, clientTimeout)
	defer cancel()
	q := &api.QueryOptions{Params: map[string]string{
		"task": jobName, "type": api.FSLogNameStderr, "origin": api.OriginEnd, "offset": fmt.Sprint(logTail), "plain": "true",
	}}
	reading := request{"reading its log", readLogs}
	body, err := n.api.Raw().Response("/v1/client/fs/logs/"+allocID, q.WithContext(ctx))
	if err != nil {
		return "", reading.failed(err)
	}
	defer body.Close()
	var text strings.Builder
	_, err = io.Copy(&text, body)
	return text.String(), reading.failed(err)
}

// change is the current version of the job. If this command has not registered it, byNomad or byOthers is set.
type change struct {
	version, index uint64
	byNomad        error // why Nomad has reverted the job, as it does from 1.11 on
	byOthers       bool
}

// changeSince says what has become of the version that had an index.
func (n *Nomad) changeSince(ctx context.Context, index uint64) (change, error) {
	job, err := n.current(ctx)
	switch {
	case errors.Is(err, errReplaced):
		return change{byOthers: true}, nil
	case err != nil:
		return change{}, err
	}
	c := change{version: *job.Version, index: *job.JobModifyIndex}
	if c.index == index {
		return c, nil
	}
	deployments, err := request{"reading the job's deployments", readJob}.read(ctx, func(q *api.QueryOptions) ([]*api.Deployment, *api.QueryMeta, error) {
		return n.api.Jobs().Deployments(jobName, false, q)
	})
	for _, d := range deployments {
		if d.JobSpecModifyIndex == index && d.Status == api.DeploymentStatusFailed && c.version == d.JobVersion+1 && !*job.Stop {
			c.byNomad = n.whyFailed(ctx, d)
		}
	}
	c.byOthers = c.byNomad == nil
	return c, err
}

// whyFailed returns the fault of the agent for which Nomad has failed a deployment, or else Nomad's words.
func (n *Nomad) whyFailed(ctx context.Context, d *api.Deployment) error {
	allocs, _ := request{}.read(ctx, func(q *api.QueryOptions) ([]*api.AllocationListStub, *api.QueryMeta, error) {
		return n.api.Deployments().Allocations(d.ID, q)
	})
	for _, a := range allocs {
		if status := a.DeploymentStatus; status != nil && status.Healthy != nil && !*status.Healthy {
			if why := n.whyNotReady(ctx, a, n.readiness(ctx, a)); why != nil {
				return fmt.Errorf("%s %w", a.NodeName, why)
			}
		}
	}
	return fmt.Errorf("its deployment has failed: %s", d.StatusDescription)
}
