package deploy

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/nomad/api"

	"github.com/consul-vip/consul-vip/internal/cli/verdict"
	"github.com/consul-vip/consul-vip/internal/lib/printable"
)

// placement is where a new job would run, compared with where agents run now.
type placement struct {
	newcomers []host          // the clients that have no agent, and would get one
	leavers   []string        // the names of those whose agent the job's constraints or driver rule out, sorted
	excluded  map[string]bool // those and the ineligible clients with an agent, by ID
}

// placementOf plans a job. It objects if the job would evict another, or leave a client without its agent.
func placementOf(ctx context.Context, nomad *Nomad, job *api.Job, agents []agent) (p placement, found []objection, _ error) {
	all, err := nomad.plan(ctx, atOnce(job))
	if err != nil {
		return p, nil, err
	}
	found = all.objections()
	if p.newcomers, err = newcomers(ctx, nomad, job, agents); err != nil {
		return p, nil, err
	}
	if agents == nil && p.newcomers == nil {
		anywhere, err := nomad.plan(ctx, probe(job, nil))
		if err == nil && anywhere.whyNowhere() != "" {
			found = append(found, objectionOf("no client can run the agent: "+anywhere.whyNowhere(),
				"Enable the job's driver on the clients, which is raw_exec unless you give -image. Also check -constraint and -node-pool."))
		}
		return p, found, err
	}
	p.excluded = map[string]bool{}
	stopped := map[string]string{} // why, by name
	for _, a := range agents {
		if !a.eligible && !a.ended() {
			found = append(found, objectionOf(a.name+" is ineligible in Nomad, which would skip its agent, and from 1.11 on stop it",
				fmt.Sprintf(`Run "nomad node eligibility -enable %.8s", or drain that client with its system jobs.`, a.id)))
			p.excluded[a.id] = true
		}
		if steps := all.steps(); !a.eligible || steps.Stop+steps.DestructiveUpdate == 0 {
			continue
		}
		alone, err := nomad.plan(ctx, probe(job, []host{a.host}))
		if err != nil {
			return p, nil, err
		}
		if why := alone.whyNowhere(); why != "" {
			stopped[a.name] = why
			p.excluded[a.id] = true
		}
	}
	p.leavers = slices.Sorted(maps.Keys(stopped))
	for _, fault := range printable.Reasons(p.leavers, "would lose its agent", "would lose their agents", func(name string) string { return stopped[name] }) {
		found = append(found, objectionOf(fault, "Check -constraint, -node-pool and -image. If that is intended, add -force."))
	}
	return p, found, nil
}

func newcomers(ctx context.Context, nomad *Nomad, job *api.Job, agents []agent) ([]host, error) {
	hosts, err := nomad.eligibleHosts(ctx)
	if err != nil {
		return nil, err
	}
	hosts = slices.DeleteFunc(hosts, func(h host) bool { return slices.ContainsFunc(agents, func(a agent) bool { return a.id == h.id }) })
	return reached(ctx, nomad, job, hosts)
}

// reached returns those of some hosts that may run a job. A plan only tells whether any of them may, so the search halves the hosts.
// That takes few plans in a large cluster of which the job wants a small part.
func reached(ctx context.Context, nomad *Nomad, job *api.Job, hosts []host) ([]host, error) {
	if len(hosts) == 0 {
		return nil, nil
	}
	switch p, err := nomad.plan(ctx, probe(job, hosts)); {
	case err != nil, p.whyNowhere() != "":
		return nil, err
	case len(hosts) == 1:
		return hosts, nil
	}
	first, err := reached(ctx, nomad, job, hosts[:len(hosts)/2])
	if err != nil {
		return nil, err
	}
	second, err := reached(ctx, nomad, job, hosts[len(hosts)/2:])
	return slices.Concat(first, second), err
}

// lines shows the clients that get or lose an agent.
func (p placement) lines() (lines []string) {
	if p.newcomers != nil {
		lines = append(lines, "+ agent on "+printable.List(p.newcomers, verdict.Listed))
	}
	if p.leavers != nil {
		lines = append(lines, "- agent on "+printable.List(p.leavers, verdict.Listed))
	}
	return lines
}
