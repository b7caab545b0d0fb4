package deploy

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/nomad/api"

	"github.com/consul-vip/consul-vip/internal/lib/printable"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// survey is the cluster before an update, and what the update would do to it.
type survey struct {
	job       *api.Job // the new one
	versions  versions
	unchanged bool     // the current version is that job
	works     bool     // the current version runs everywhere, and would pass now
	fallback  *api.Job // the version to revert to; may be nil

	clients  map[string]client // by ID
	excluded map[string]bool   // the clients with an agent that may not run the new job, by ID
	keys     *kv.State         // empty if Consul cannot be read
	members  []string          // that the job runs
	changes  changes

	objections []objection
}

// objection is a reason to refuse an update.
type objection struct {
	fault  string // a sentence without its capital and its period
	wayOut string // whole sentences
	firm   bool   // -force does not override it
}

// agent is a connected client that has an agent.
type agent struct {
	client
	readiness
}

// survey reads Nomad and Consul, and changes neither.
func (u *Update) survey(ctx context.Context) (s *survey, err error) {
	s = &survey{clients: map[string]client{}, excluded: map[string]bool{}}
	if s.job, err = u.Nomad.parse(ctx, u.Job); err != nil {
		return nil, err
	}
	if s.versions, err = u.Nomad.versions(ctx); err != nil {
		return nil, err
	}
	differs, err := u.Nomad.differs(ctx, s.job)
	if err != nil {
		return nil, err
	}
	s.unchanged = !differs
	if differs && !u.DryRun && s.versions != nil {
		if err := u.awaitStaggered(ctx, *s.versions.current().Version); err != nil {
			return nil, err
		}
	}
	agents, err := s.readAgents(ctx, u.Nomad)
	if err != nil {
		return nil, err
	}
	s.readConsul(ctx, u, agents)
	s.judgeVersions(ctx, u.Nomad, agents)
	return s, s.judgePlans(ctx, u.Nomad, agents)
}

func (s *survey) object(fault, wayOut string) {
	s.objections = append(s.objections, objection{fault: fault, wayOut: wayOut})
}

// longestLookAhead limits the wait of awaitStaggered. The worst case of an update can exceed heldStagger, as with a hook that has a
// long timeout, and each update that follows another would then wait for up to an hour.
const longestLookAhead = 10 * time.Minute

// awaitStaggered lets the evaluations pass that would be due during the update, because each would update one more host. Nomad before
// 1.11 leaves one behind for each host of an earlier update or revert. While a client still waits for the current version, it does
// not wait: those evaluations would spread a version that this run may be about to repair.
func (u *Update) awaitStaggered(ctx context.Context, current uint64) error {
	clients, err := u.Nomad.clients(ctx)
	if err != nil || slices.ContainsFunc(clients, func(c client) bool { return standingOf(c, current, "") == outdated }) {
		return err
	}
	longest := min(time.Duration(len(clients))*limitsFor(u.Config).verdict, longestLookAhead)
	end := time.Now().Add(longest)
	said := false
	await(ctx, longest, func() bool {
		var due bool
		due, err = u.Nomad.staggeredBefore(ctx, end)
		if due && !said {
			u.say("Waiting for evaluations that an earlier update has left in Nomad.")
			said = true
		}
		return !due
	})
	return err
}

// readAgents waits a while for agents that have only just started, and for Nomad to notice a host that has only just died.
func (s *survey) readAgents(ctx context.Context, nomad *Nomad) (agents []agent, err error) {
	await(ctx, electionTime, func() bool {
		var clients []client
		clients, err = nomad.clients(ctx)
		agents = nil
		clear(s.clients)
		for _, c := range clients {
			s.clients[c.id] = c
			if c.connected && c.hasAgent() {
				agents = append(agents, agent{c, nomad.readiness(ctx, c.alloc)})
			}
		}
		return !slices.ContainsFunc(agents, agent.undecided)
	})
	return agents, cmp.Or(err, ctx.Err())
}

// readConsul compares the addresses, and objects unless the agents can be judged by their keys.
func (s *survey) readConsul(ctx context.Context, u *Update, agents []agent) {
	const wayOut = "Set CONSUL_HTTP_ADDR, CONSUL_HTTP_TOKEN and the variables for TLS, as for the command consul."
	keys, err := u.Consul.Keys(ctx)
	if err != nil {
		s.keys = kv.Next(nil, kv.Keys{}, kv.List{})
		s.object(fmt.Sprintf("Consul cannot be read, so it is not known which addresses come and go: %v", err), wayOut)
		return
	}
	s.keys = keys
	for _, c := range s.clients {
		if name := c.member(keys); name != "" && c.wanted() {
			s.members = append(s.members, name)
		}
	}
	if s.members == nil && slices.ContainsFunc(agents, agent.ready) {
		s.object(fmt.Sprintf("the job's agents are ready, but this Consul has none of them below the prefix %s", u.Config.Consul.Prefix),
			`Check the prefix, and that CONSUL_HTTP_ADDR leads to the agents' datacenter. To change the prefix, first run "nomad job stop consul-vip".`)
	}
	s.changes = compare(u.Config, keys, s.members, u.Remove)
	s.objections = append(s.objections, s.changes.objections()...)
	for _, name := range u.Remove {
		if stays(u.Config, keys, name) {
			s.objections = append(s.objections, objection{
				fault: "-remove names " + name + ", but the new configuration still has it", wayOut: "Delete it there, or leave out -remove.", firm: true,
			})
		}
	}
	catalog := newCatalog(u.Consul)
	for _, name := range keys.Names() {
		if _, err := catalog.hosts(ctx, keys.Service(name), name); err != nil {
			s.object(fmt.Sprintf("Consul's catalog cannot be read, so the addresses of pools cannot be judged: %v", err), wayOut)
			break
		}
	}
}

// judgeVersions finds the version to revert to. It objects if the current one has parts that would be lost, or has passed but
// no longer works.
func (s *survey) judgeVersions(ctx context.Context, nomad *Nomad, agents []agent) {
	current := s.versions.current()
	if current == nil {
		return
	}
	if parts := dropped(current); parts != nil && !*current.Stop {
		s.objections = append(s.objections, objection{
			fault:  "the running job has " + strings.Join(parts, " and ") + ", which the update would stop",
			wayOut: `Go on updating your own job file with "nomad job run". Or give that a job of its own, and run your file once without it.`,
			firm:   true,
		})
	}
	var working []uint64
	broken := map[string][]agent{} // by the reason
	s.works = len(agents) > 0 && s.allOwned()
	for _, a := range agents {
		runsCurrent := a.alloc.JobVersion == *current.Version
		s.works = s.works && runsCurrent && a.ready()
		if a.ready() || a.member(s.keys) != "" {
			working = append(working, a.alloc.JobVersion)
		}
		if !a.ready() && runsCurrent && passed(current) {
			why := nomad.whyNotReady(ctx, a.alloc, a.readiness).Error()
			broken[why] = append(broken[why], a)
		}
	}
	for _, why := range slices.Sorted(maps.Keys(broken)) {
		s.objections = append(s.objections, brokenOutside(broken[why], why))
	}
	s.fallback = s.versions.fallback(working)
	if s.works {
		s.fallback = current
	}
}

// nomadMayRevert reports whether Nomad, from 1.11 on, may revert a failed update by itself. It must not if it would choose another
// version than this command, or if it would fail the update for a client that has never had an agent.
func (s *survey) nomadMayRevert() bool {
	for _, c := range s.clients {
		if c.connected && c.wanted() && !c.agentRan {
			return false
		}
	}
	return s.works && !isHeld(s.fallback) || s.fallback == s.versions.latestStable()
}

// brokenOutside is the objection to agents that are not ready for one reason, although their version has passed.
func brokenOutside(agents []agent, why string) objection {
	var others []string
	for _, a := range agents[1:] {
		others = append(others, a.name)
	}
	o := objection{
		fault:  agents[0].name + " " + why,
		wayOut: "This version of the job has worked, so the cause lies outside the job, and an update could cost one more host.\n  Repair that first",
	}
	if others != nil {
		o.fault += " (also " + printable.List(others, listed) + ")"
	}
	if slices.ContainsFunc(agents, agent.ended) {
		o.wayOut += `, and run "nomad job eval consul-vip" to start the agent again`
	}
	o.wayOut += ". If the update is the repair, as with a new token in -env, add -force."
	return o
}

// allOwned reports whether each address that the job's agents want has a fit owner.
func (s *survey) allOwned() bool {
	return s.members != nil && !slices.ContainsFunc(s.keys.Names(), func(name string) bool {
		return wantedBy(s.keys, name, s.members) && !hasFitOwner(s.keys, name)
	})
}

// judgePlans objects if the update would evict a job, or leave a client without its agent.
func (s *survey) judgePlans(ctx context.Context, nomad *Nomad, agents []agent) error {
	all, err := nomad.plan(ctx, atOnce(s.job))
	if err != nil {
		return err
	}
	s.objections = append(s.objections, all.objections()...)
	if agents == nil {
		anywhere, err := nomad.plan(ctx, probe(s.job, ""))
		if err == nil && anywhere.whyNowhere() != "" {
			s.object("no client can run the agent: "+anywhere.whyNowhere(),
				"Enable the job's driver on the clients, which is raw_exec unless you give -image. Also check -constraint and -node-pool.")
		}
		return err
	}
	stopped := map[string]string{} // why, by name
	for _, a := range agents {
		if !a.eligible && !a.ended() {
			s.object(a.name+" is ineligible in Nomad, which would skip its agent, and from 1.11 on stop it",
				fmt.Sprintf(`Run "nomad node eligibility -enable %.8s", or drain that client with its system jobs.`, a.id))
			s.excluded[a.id] = true
		}
		if steps := all.steps(); !a.eligible || steps.Stop+steps.DestructiveUpdate == 0 {
			continue
		}
		alone, err := nomad.plan(ctx, probe(s.job, a.id))
		if err != nil {
			return err
		}
		if why := alone.whyNowhere(); why != "" {
			stopped[a.name] = why
			s.excluded[a.id] = true
		}
	}
	for _, fault := range printable.Reasons(slices.Sorted(maps.Keys(stopped)), "would lose its agent", "would lose their agents", func(name string) string { return stopped[name] }) {
		s.object(fault, "Check -constraint, -node-pool and -image. If that is intended, add -force.")
	}
	return nil
}
