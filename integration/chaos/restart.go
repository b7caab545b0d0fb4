package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// promptly is the longest time between two processes after which the second must adopt the addresses, also on a busy machine.
const promptly = 200 * time.Millisecond

var (
	// restarts are the faults after which the next process may adopt the addresses.
	restarts = []Kind{Interrupt, Crash}
	// handovers are the faults that begin one at once.
	handovers = []Kind{Release, Drain, Pin}
)

// prompt reports whether a fault is a restart that must move nothing.
func (f Fault) prompt() bool { return slices.Contains(restarts, f.Kind) && f.Restart <= promptly }

// withRestarts adds a restart to half of the handovers and outages that come alone. It makes most restarts prompt, and
// spoils the saved state in a third of them.
func (o options) withRestarts(groups []Group) []Group {
	s := &scheduler{kinds: restarts, r: rand.New(rand.NewPCG(o.seed, 3))}
	for i := range groups {
		g := &groups[i]
		first, added := g.Faults[0], s.fault()
		switch {
		case len(g.Faults) > 1 || s.r.IntN(2) == 0:
		case slices.Contains(handovers, first.Kind):
			added.VIP, added.After = first.VIP, (s.offset() / 30).Round(100*time.Microsecond) // it takes milliseconds
			g.Faults = append(g.Faults, added)
		case kinds[first.Kind].outage():
			added.After = s.between(0, first.Lasts)
			g.Faults = append(g.Faults, added)
		}
		for j := range g.Faults {
			f := &g.Faults[j]
			if !slices.Contains(restarts, f.Kind) {
				continue
			}
			if s.r.IntN(3) > 0 {
				f.Restart = s.between(0, promptly)
			}
			if o.keep && s.r.IntN(3) == 0 {
				f.State = spoilages[s.r.IntN(len(spoilages))]
			}
		}
	}
	return groups
}

// promptAlone reports whether a group has nothing but a prompt restart.
func (g Group) promptAlone() bool { return len(g.Faults) == 1 && g.Faults[0].prompt() }

// adoptThrough is allFaults for a prompt restart alone. If it finds all calm, the addresses must stay on their hosts for
// as long as the check of the previous process would have lasted. A restart ends a penalty, so those that preempt may move.
func (r *run) adoptThrough(ctx context.Context, g Group) (noTarget map[int]bool, err error) {
	if r.watch.calm.check(time.Now()) == nil {
		r.watch.pin(allVIPs(), "a restart")
		r.watch.unpin(preempting())
		defer r.watch.pin(nil, "")
	}
	noTarget, err = r.allFaults(ctx, g)
	return noTarget, errors.Join(err, lab.Sleep(ctx, checkTTL))
}
