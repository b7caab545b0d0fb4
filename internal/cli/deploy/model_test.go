package deploy

// A model of Nomad's system scheduler and of the agents, for the versions of Nomad that the lab does not have.

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/nomad/api"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/lib/clock"
	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// release is how a version of Nomad paces the update of a system job.
type release struct {
	staggers bool // it goes on after stagger
	deploys  bool // it goes on when an allocation is healthy, and reverts when one is not
	waits    bool // an evaluation updates no further client while an allocation's health is open
}

var releases = map[string]release{
	"before 1.11":                     {staggers: true},
	"1.11.0":                          {deploys: true},
	"from 1.11.1":                     {deploys: true, waits: true},
	"from 1.11.3, with an old client": {},
}

// The text of a job in the model is a list of words. These decide what its agents do, and any other is only a change.
// WORD@HOST concerns one host.
const (
	unfit    = "unfit"    // their check fails, once it has decided
	unready  = "unready"  // they cannot use Consul
	noBinary = "noBinary" // they cannot be started
	cutsOff  = "cutsOff"  // their hosts lose the network
)

const (
	address    = "10.0.0.1"
	startTime  = 300 * time.Millisecond
	firstCheck = 2500 * time.Millisecond
)

var hosts = []string{"h1", "h2", "h3"}

type allocation struct {
	api.AllocationListStub
	text       string
	placed     time.Time
	deployment *api.Deployment
}

func (a *allocation) has(word string) bool {
	words := strings.Fields(a.text)
	return slices.Contains(words, word) || slices.Contains(words, word+"@"+a.NodeID)
}

func (a *allocation) age() time.Duration { return time.Since(a.placed) }

func (a *allocation) runs() bool { return a.age() > startTime && !a.has(noBinary) && !a.has(cutsOff) }

type model struct {
	release
	t       *testing.T
	decides time.Duration // for how long a new agent shows the result that it has inherited

	mu          sync.Mutex // guards all following fields
	versions    versions
	allocs      []*allocation
	deployments []*api.Deployment
	pending     []api.Evaluation
	frozen      bool // evaluations place nothing
}

// newModel returns a cluster on which "nomad job run" has run a good job long ago.
func newModel(t *testing.T, r release) *model { return newModelOf(t, r, "good") }

func newModelOf(t *testing.T, r release, text string) *model {
	m := &model{release: r, t: t}
	m.register(printed(text))
	go func() {
		for clock.Sleep(t.Context(), 100*time.Millisecond) {
			m.locked(m.tick)
		}
	}()
	time.Sleep(time.Minute)
	return m
}

func (m *model) locked(do func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	do()
}

func printed(text string) *api.Job {
	return &api.Job{
		ID:   new(jobName),
		Meta: map[string]string{"text": text},
		Update: &api.UpdateStrategy{
			MaxParallel: new(1), Stagger: new(15 * time.Second), MinHealthyTime: new(5 * time.Second), HealthyDeadline: new(5 * time.Minute), AutoRevert: new(true),
		},
		TaskGroups: []*api.TaskGroup{{Name: new(jobName), Tasks: []*api.Task{{Name: jobName}}}},
	}
}

func sameSpec(a, b *api.Job) bool {
	x, _ := json.Marshal([]any{a.Meta, a.Update})
	y, _ := json.Marshal([]any{b.Meta, b.Update})
	return string(x) == string(y)
}

func (m *model) register(spec *api.Job) *api.JobRegisterResponse {
	job := *spec
	job.Version = new(uint64(len(m.versions)))
	job.JobModifyIndex = new(100 + *job.Version)
	job.Stable = new(false)
	job.Stop = new(false)
	m.versions = slices.Insert(m.versions, 0, &job)
	if m.deploys {
		m.deployments = append(m.deployments, &api.Deployment{
			ID: fmt.Sprint(*job.Version), JobVersion: *job.Version, JobSpecModifyIndex: *job.JobModifyIndex, Status: api.DeploymentStatusRunning,
		})
	}
	m.evaluate(0)
	return &api.JobRegisterResponse{JobModifyIndex: *job.JobModifyIndex}
}

func (m *model) evaluate(after time.Duration) {
	m.pending = append(m.pending, api.Evaluation{Status: api.EvalStatusPending, CreateTime: time.Now().UnixNano(), Wait: after})
}

func (m *model) on(host string) *allocation {
	for _, a := range slices.Backward(m.allocs) {
		if a.NodeID == host {
			return a
		}
	}
	return nil
}

// deployment returns the one that is under way, or nil.
func (m *model) deployment() *api.Deployment {
	if !m.deploys || m.deployments[len(m.deployments)-1].Status != api.DeploymentStatusRunning {
		return nil
	}
	return m.deployments[len(m.deployments)-1]
}

func (m *model) tick() {
	for _, host := range hosts {
		if a := m.on(host); a != nil {
			m.run(a)
		}
	}
	if i := slices.IndexFunc(m.pending, func(e api.Evaluation) bool { return time.Since(time.Unix(0, e.CreateTime)) > e.Wait }); i >= 0 {
		m.pending = slices.Delete(m.pending, i, i+1)
		m.schedule()
	}
}

// run is the client of an allocation, and the watcher of its deployment.
func (m *model) run(a *allocation) {
	switch {
	case a.has(cutsOff):
	case a.runs():
		a.ClientStatus = api.AllocClientStatusRunning
		a.TaskStates = map[string]*api.TaskState{jobName: {State: taskRunning, StartedAt: a.placed}}
	case a.age() > startTime:
		a.ClientStatus = api.AllocClientStatusFailed
		a.TaskStates = map[string]*api.TaskState{jobName: {Failed: true, Events: []*api.TaskEvent{{Type: api.TaskDriverFailure, DisplayMessage: "no such file"}}}}
	}
	d := m.deployment()
	if d == nil || a.deployment != d || a.DeploymentStatus != nil {
		return
	}
	update := m.versions.current().Update
	switch {
	case a.runs() && !a.has(unready) && a.age() > firstCheck+*update.MinHealthyTime:
		a.DeploymentStatus = &api.AllocDeploymentStatus{Healthy: new(true)}
		m.evaluate(0)
		if !slices.ContainsFunc(hosts, func(host string) bool { return m.on(host).deployment != d || m.on(host).DeploymentStatus == nil }) {
			d.Status = api.DeploymentStatusSuccessful
			m.versions.current().Stable = new(true)
		}
	case a.ClientStatus == api.AllocClientStatusFailed, a.age() > *update.HealthyDeadline:
		a.DeploymentStatus = &api.AllocDeploymentStatus{Healthy: new(false)}
		d.Status = api.DeploymentStatusFailed
		if i := slices.Index(m.versions, m.versions.latestStable()); *update.AutoRevert && i > 0 {
			m.register(m.versions[i])
		}
	}
}

func (m *model) schedule() {
	job := m.versions.current()
	limit := *job.Update.MaxParallel
	for _, host := range hosts {
		if a := m.on(host); m.waits && a != nil && a.deployment != nil && a.deployment == m.deployment() && a.DeploymentStatus == nil {
			limit--
		}
	}
	staggered := false
	for _, host := range hosts {
		switch a := m.on(host); {
		case m.frozen, a != nil && a.has(cutsOff):
		case a == nil, a.ClientStatus == api.AllocClientStatusFailed:
			m.place(host)
		case a.JobVersion == *job.Version:
		case a.text == job.Meta["text"]:
			a.JobVersion = *job.Version
			a.deployment = m.deployment()
			a.DeploymentStatus = nil
		case limit > 0:
			limit--
			a.DesiredStatus = api.AllocDesiredStatusStop
			m.place(host)
		case m.staggers && !staggered:
			staggered = true
			m.evaluate(*job.Update.Stagger)
		}
	}
}

func (m *model) place(host string) {
	job := m.versions.current()
	m.allocs = append(m.allocs, &allocation{
		ID: strconv.Itoa(len(m.allocs)), NodeID: host, NodeName: host, TaskGroup: jobName, JobVersion: *job.Version, CreateIndex: uint64(len(m.allocs)),
		DesiredStatus: api.AllocDesiredStatusRun, ClientStatus: api.AllocClientStatusPending,
		text: job.Meta["text"], placed: time.Now(), deployment: m.deployment(),
	})
}

// reached returns the hosts that have ever had a job.
func (m *model) reached(text string) (reached []string) {
	m.locked(func() {
		for _, a := range m.allocs {
			if a.text == text && !slices.Contains(reached, a.NodeID) {
				reached = append(reached, a.NodeID)
			}
		}
	})
	return reached
}

// running returns the job of each host.
func (m *model) running() (texts []string) {
	m.locked(func() {
		for _, host := range hosts {
			texts = append(texts, m.on(host).text)
		}
	})
	return texts
}

func (m *model) current() (job api.Job) {
	m.locked(func() { job = *m.versions.current() })
	return job
}

// Keys implements [Cluster].
func (m *model) Keys(context.Context) (*kv.State, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	keys := map[string][2]string{}
	for _, host := range hosts {
		a := m.on(host)
		if !a.runs() || a.has(unready) {
			continue
		}
		member := kv.Member{Node: host, Session: "s" + a.ID, VIPs: map[string]int{address: 100}, Unfit: map[string][]string{}}
		lock := "p/" + address + "/.lock"
		if a.has(unfit) && a.age() > startTime+m.decides {
			member.MarkUnfit(address, "check web: status 500")
		} else if _, held := keys[lock]; !held {
			keys[lock] = [2]string{fmt.Sprintf(`{"state":"held","node":%q,"session":%q}`, host, member.Session), member.Session}
		}
		keys["p/.members/"+host] = [2]string{string(member.Encode()), member.Session}
	}
	return fixture.KeysWith(keys), nil
}

// HealthyInstances implements [Cluster].
func (m *model) HealthyInstances(_ context.Context, service string) ([]consul.CatalogInstance, error) {
	return nil, fmt.Errorf("the model has no service %s", service)
}

// DeleteLock implements [Cluster].
func (m *model) DeleteLock(_ context.Context, name string, _ uint64) error {
	return fmt.Errorf("the model cannot do without %s", name)
}

// body has the fields of all requests that the model answers.
type body struct {
	JobHCL     string
	Job        *api.Job
	JobVersion uint64
}

func (m *model) handler() http.Handler {
	mux := http.NewServeMux()
	handle := func(pattern string, answer func(id string, b body) any) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			var b body
			_ = json.NewDecoder(r.Body).Decode(&b) // a read has none
			for _, header := range []string{"X-Nomad-Index", "X-Nomad-LastContact"} {
				w.Header().Set(header, "1")
			}
			m.locked(func() { _ = json.NewEncoder(w).Encode(answer(r.PathValue("id"), b)) })
		})
	}
	version := func(n uint64) *api.Job { return m.versions[len(m.versions)-1-int(n)] }
	stubs := func(wanted func(*allocation) bool) (list []api.AllocationListStub) {
		for _, a := range m.allocs {
			if wanted(a) {
				list = append(list, a.AllocationListStub)
			}
		}
		return list
	}
	const job = "/v1/job/" + jobName
	handle("/v1/jobs/parse", func(_ string, b body) any { return printed(b.JobHCL) })
	handle("/v1/jobs", func(_ string, b body) any { return m.register(b.Job) })
	handle(job, func(string, body) any { return m.versions.current() })
	handle(job+"/versions", func(string, body) any { return api.JobVersionsResponse{Versions: m.versions} })
	handle(job+"/revert", func(_ string, b body) any {
		assert.NotEqual(m.t, *m.versions.current().Version, b.JobVersion, "Nomad refuses to revert to the current version")
		return m.register(version(b.JobVersion))
	})
	handle(job+"/stable", func(_ string, b body) any {
		version(b.JobVersion).Stable = new(true)
		return struct{}{}
	})
	handle(job+"/evaluate", func(string, body) any {
		m.evaluate(0)
		return struct{}{}
	})
	handle(job+"/evaluations", func(string, body) any { return m.pending })
	handle(job+"/allocations", func(string, body) any { return stubs(func(*allocation) bool { return true }) })
	handle(job+"/deployments", func(string, body) any { return m.deployments })
	handle("/v1/deployment/allocations/{id}", func(id string, _ body) any {
		return stubs(func(a *allocation) bool { return a.deployment != nil && a.deployment.ID == id })
	})
	handle("/v1/job/{id}/plan", func(_ string, b body) any {
		diff := &api.JobDiff{Type: "Edited"}
		if sameSpec(b.Job, m.versions.current()) {
			diff.Type = "None"
		}
		return api.JobPlanResponse{Diff: diff, Annotations: &api.PlanAnnotations{DesiredTGUpdates: map[string]*api.DesiredUpdates{jobName: {Place: 1}}}}
	})
	handle("/v1/nodes", func(string, body) any {
		var list []api.NodeListStub
		for _, host := range hosts {
			node := api.NodeListStub{ID: host, Name: host, Status: api.NodeStatusReady, SchedulingEligibility: api.NodeSchedulingEligible}
			if a := m.on(host); a.has(cutsOff) && a.age() > 20*time.Second {
				node.Status = api.NodeStatusDisconnected
			}
			list = append(list, node)
		}
		return list
	})
	handle("/v1/node/{id}", func(string, body) any { return api.Node{} })
	handle("/v1/client/allocation/{id}/checks", func(id string, _ body) any {
		i, _ := strconv.Atoi(id)
		check := api.AllocCheckStatus{Status: checkSuccess, StatusCode: http.StatusOK}
		switch a := m.allocs[i]; {
		case a.age() < firstCheck:
			check = api.AllocCheckStatus{Status: "pending"}
		case a.has(unready):
			check = api.AllocCheckStatus{Status: checkFailure, StatusCode: http.StatusServiceUnavailable, Output: "ACL not found\n"}
		}
		return api.AllocCheckStatuses{"ready": check}
	})
	return mux
}

// direct passes requests to a handler. A server would take most of the tests' time.
type direct struct{ http.Handler }

func (d direct) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Body == nil {
		r = r.Clone(r.Context())
		r.Body = http.NoBody
	}
	w := httptest.NewRecorder()
	d.ServeHTTP(w, r)
	return w.Result(), nil
}

// update returns an update to a job whose address requires a check with these settings, and all that it prints.
func (m *model) update(text, check string) (*Update, *strings.Builder) {
	nomad, err := NewNomad(&api.Config{Address: "http://nomad", HttpClient: &http.Client{Transport: direct{m.handler()}}})
	require.NoError(m.t, err)
	cfg := fixture.Config(m.t, "check \"web\" {\ntcp = \"127.0.0.1:80\"\n"+check+"\n}", address+` require = ["web"]`)
	out := new(strings.Builder)
	return &Update{Job: text, Config: cfg, Nomad: nomad, Consul: m, Progress: out, Warnings: out}, out
}
