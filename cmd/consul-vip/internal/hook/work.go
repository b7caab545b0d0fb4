package hook

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/latest"
	"github.com/consul-vip/consul-vip/internal/printable"
)

// A hook that is to succeed is run again after shortestPause, and after each further
// failure after twice the time, until longestPause.
const (
	shortestPause = time.Second
	longestPause  = 30 * time.Second
)

// maxReason is how long the reason in a program's environment may be, in bytes.
const maxReason = 1 << 10

// Why a program is killed, or not started.
var (
	errTimeout = errors.New("it took longer than its timeout")
	errEnd     = errors.New("the agent ends")

	errSuperseded = errors.New("the address is not held any more")
)

// insistence is a job of which all hooks are to succeed, and some have failed.
type insistence struct {
	*job
	succeeded []string // the names of the others
	pause     time.Duration
	due       time.Time
}

func insistOn(j *job, succeeded []string, pause time.Duration) *insistence {
	pause = min(pause, longestPause)
	return &insistence{j, succeeded, pause, time.Now().Add(pause)}
}

// work runs the hooks of an address, until nothing is left to do. After the end of ctx
// nothing is tried again. Programs are killed when the context programs ends.
func (r *Runner) work(ctx, programs context.Context, q *queue) {
	var again *insistence
	for {
		j := r.next(q, again != nil)
		switch {
		case j == nil && again == nil:
			return
		case j == nil:
			if r.pause(ctx, q, again) {
				again = r.insist(q, again)
			}
			if ctx.Err() != nil {
				again = nil
			}
		default:
			if j.ctx == nil {
				j.ctx = programs
			}
			if j.sort() != fitness {
				again = nil // an address that is about to leave and stays is acquired anew
			}
			if succeeded, all := r.run(q, j, r.concerned(j)); !all && j.Insist && ctx.Err() == nil {
				again = insistOn(j, succeeded, shortestPause)
			}
		}
	}
}

// pause waits until failed hooks are to be run again, and reports whether they are. It
// returns early for another job.
func (r *Runner) pause(ctx context.Context, q *queue, again *insistence) bool {
	select {
	case <-time.After(time.Until(again.due)):
		return true
	case <-q.posted:
	case <-ctx.Done():
	}
	return false
}

// insist runs the hooks that have not succeeded, also those that a reload has brought since. It
// returns nil once all have.
func (r *Runner) insist(q *queue, again *insistence) *insistence {
	hooks := slices.DeleteFunc(r.concerned(again.job), func(h config.Hook) bool { return slices.Contains(again.succeeded, h.Name) })
	succeeded, all := r.run(q, again.job, hooks)
	if all {
		return nil
	}
	return insistOn(again.job, append(again.succeeded, succeeded...), 2*again.pause)
}

// run runs hooks for a job and reports the result. It returns the names of those that have
// succeeded, and whether all have.
func (r *Runner) run(q *queue, j *job, hooks []config.Hook) (succeeded []string, all bool) {
	ctx, cancel := context.WithCancelCause(j.ctx)
	defer cancel(nil)
	if j.Insist {
		r.insisting(q, cancel)
		defer r.insisting(q, nil)
	}
	var reason error
	for _, h := range hooks {
		if err := r.runOne(ctx, j, h); err != nil {
			reason = errors.Join(reason, fmt.Errorf("hook %s: %w", h.Name, err))
			continue
		}
		succeeded = append(succeeded, h.Name)
	}
	if j.Report != nil {
		j.Report(reason)
	}
	return succeeded, reason == nil
}

// runOne runs one hook and logs how it ended. It waits for its turn first, which does not count for
// the hook's own timeout.
func (r *Runner) runOne(ctx context.Context, j *job, h config.Hook) error {
	log := r.log.With(append(j.subject().logField(), "hook", h.Name, "event", string(j.Kind))...)
	select {
	case r.turns <- struct{}{}:
		defer func() { <-r.turns }()
	case <-ctx.Done():
	}
	if ctx.Err() != nil {
		log.Warn("a hook was not run", "reason", context.Cause(ctx))
		return context.Cause(ctx)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, h.Timeout, errTimeout)
	defer cancel()
	began := time.Now()
	result := r.program(ctx, h.Command, environment(os.Environ(), j))
	took := time.Since(began).Round(time.Millisecond).String()
	runs := r.count(h.Name, result.Err)
	if result.Err != nil {
		log.Warn("a hook failed", "error", result.Err, "output", result.Output, "took", took, "failures", runs.Failed)
		return result.Reason()
	}
	log.Debug("a hook has run", "output", result.Output, "took", took)
	return nil
}

// variables is what the names of a hook's own variables begin with. All others that begin
// like settings of consul-vip are left out: a hook may call it.
const (
	settings  = "CONSUL_VIP_"
	variables = settings + "HOOK_"
)

// environment adds what hooks are told to the environment of this process.
func environment(own []string, j *job) []string {
	env := slices.DeleteFunc(slices.Clone(own), func(s string) bool { return strings.HasPrefix(s, settings) })
	address, family := j.Address.String(), "ipv4"
	if j.Address.Is6() {
		family = "ipv6"
	}
	if j.group != nil {
		address, family = "", ""
		env = append(env, variables+"GROUP="+line(j.group.name), variables+"ADDRESSES="+spaced(j.addrs))
	}
	for _, v := range []struct{ name, value string }{
		{"EVENT", string(j.Kind)},
		{"ADDRESS", address},
		{"FAMILY", family},
		{"INTERFACE", j.Interface},
		{"NODE", j.Node},
		{"REASON", j.Reason},
		{"PREVIOUS_NODE", j.PreviousNode},
		{"SKIPPED", strconv.Itoa(j.skipped)},
	} {
		env = append(env, variables+v.name+"="+line(v.value))
	}
	return env
}

// spaced lists addresses as a shell splits them.
func spaced(addrs []netip.Addr) string {
	texts := make([]string, len(addrs))
	for i, addr := range addrs {
		texts[i] = addr.String()
	}
	return strings.Join(texts, " ")
}

// line makes a value one short line of text: it may come from Consul, where anybody may
// have written it, and scripts print it.
func line(s string) string {
	s = printable.Line(s)
	if len(s) > maxReason {
		s = strings.ToValidUTF8(s[:maxReason], "")
	}
	return s
}

// subject is an address or, without one, a group.
type subject struct {
	addr  netip.Addr
	group string
}

func (s subject) logField() []any {
	if s.group != "" {
		return []any{"group", s.group}
	}
	return []any{"vip", s.addr.String()}
}

// queue are the events of a subject that wait for their hooks, guarded by the Runner's
// mutex.
type queue struct {
	subject subject
	posted  latest.Wake // set after a job was added
	working bool        // a worker takes the jobs
	jobs    []*job      // one of each sort at most, in the order of the events
	// superseded kills a program that runs for a job that is insisted on; nil: there is none.
	superseded context.CancelCauseFunc
}

// job is an event whose hooks are to be run.
type job struct {
	Event
	ctx     context.Context // ends the job; nil: only the end of Run does
	skipped int             // how many events of its sort it has replaced

	group *group       // nil unless the event is a group's; then it has no Address
	addrs []netip.Addr // of the group, as far as the event concerns them
}

func (j *job) subject() subject {
	if j.group != nil {
		return subject{group: j.group.name}
	}
	return subject{addr: j.Address}
}

// add appends a job. The one of the same sort that still waits is not run any more.
func (q *queue) add(j *job) {
	if i := slices.IndexFunc(q.jobs, func(o *job) bool { return o.sort() == j.sort() }); i >= 0 {
		j.skipped = q.jobs[i].skipped + 1
		q.jobs = slices.Delete(q.jobs, i, i+1)
	}
	q.jobs = append(q.jobs, j)
}
