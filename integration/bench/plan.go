package main

import (
	"context"
	"errors"
	"slices"
	"sync"
)

const (
	// trialTries is how often a repetition is tried if the owner changes before the failure.
	trialTries = 3
	// slowLabs is how many slow items run at a time. They mostly wait, so two cores are enough.
	slowLabs = 4
)

// lineup is the peers that run side by side in a trial, and how often they do. A host
// runs only one consul-vip.
type lineup struct {
	together []peer
	runs     func(n int) int // n is that of the command line
	slow     bool            // a trial takes half a minute or more
}

func often(p ...peer) lineup  { return lineup{together: p, runs: func(n int) int { return n }} }
func some(p ...peer) lineup   { return lineup{together: p, runs: func(n int) int { return (n + 1) / 2 }} }
func once(p ...peer) lineup   { return lineup{together: p, runs: func(int) int { return 1 }} }
func slow(p ...peer) lineup   { return lineup{together: p, runs: once().runs, slow: true} }
func slowly(p ...peer) lineup { return lineup{together: p, runs: some().runs, slow: true} }

func oftenSlowly(p ...peer) lineup { return lineup{together: p, runs: often().runs, slow: true} }

// item is a part of the plan: trials of a failure that run one after the other in one lab.
// Each has the peers that run side by side in it.
type item struct {
	scenario scenario
	trials   [][]peer
}

// selects reports whether the command line names a measurement of a peer.
func (o options) selects(p peer, name string) bool {
	return o.only.MatchString(key{p.name(), name}.String())
}

// plan returns the items that need the machine to themselves, and the slow ones.
func (o options) plan() (alone, slow []item) {
	if !o.wants(failuresSection) {
		return nil, nil
	}
	for _, sc := range scenarios {
		var quick [][]peer
		for _, l := range sc.lineups {
			together := slices.DeleteFunc(slices.Clone(l.together), func(p peer) bool { return !o.selects(p, sc.name) })
			switch trials := slices.Repeat([][]peer{together}, l.runs(o.n)); {
			case len(together) == 0:
			case l.slow:
				slow = append(slow, item{sc, trials})
			default:
				quick = append(quick, trials...)
			}
		}
		if len(quick) > 0 {
			alone = append(alone, item{sc, quick})
		}
	}
	// The longest begin first, so that none of them runs on alone at the end.
	slices.SortStableFunc(slow, func(a, b item) int { return len(b.trials) - len(a.trials) })
	return alone, slow
}

// measured returns the peers of which the command line names any measurement.
func (o options) measured() map[peer]bool {
	found := make(map[peer]bool)
	alone, slow := o.plan()
	for _, i := range slices.Concat(alone, slow, o.servicePlan(), o.tutorialPlan()) {
		for _, p := range slices.Concat(i.trials...) {
			found[p] = true
		}
	}
	for _, r := range append(o.restPlan(), o.scalePlan()...) {
		found[r.peer] = true
	}
	for _, f := range o.fleetPlan() {
		found[f.peer] = true
	}
	for _, c := range o.packetPlan() {
		if c.peer != nil {
			found[c.peer] = true
		}
	}
	if o.measuresPools() || o.updatePlan() != nil {
		found[standard] = true
	}
	return found
}

// measureFailures runs the plan.
func (b *bench) measureFailures(ctx context.Context) results {
	alone, slow := b.plan()
	return b.runItems(ctx, alone, slow)
}

// runItems runs the slow items side by side, and then the others. The slow ones come first, because most are the only run of their cells.
func (b *bench) runItems(ctx context.Context, alone, slow []item) results {
	var (
		mu      sync.Mutex // guards all
		all     = make(results)
		running sync.WaitGroup
		labs    = make(chan struct{}, slowLabs) // a semaphore
	)
	record := func(k key, r result) {
		b.logf("    %s: %s", k, r)
		mu.Lock()
		defer mu.Unlock()
		all[k] = append(all[k], r)
	}
	for _, i := range slow {
		labs <- struct{}{}
		running.Go(func() {
			b.runItem(ctx, i, record)
			<-labs
		})
	}
	running.Wait()
	for _, i := range alone {
		b.runItem(ctx, i, record)
	}
	return all
}

// runItem runs the trials of an item and records a result for each peer of each. After a trial
// that failed, it goes on in a new lab.
func (b *bench) runItem(ctx context.Context, i item, record func(key, result)) {
	next := 0
	finish := func(found []result) {
		for n, p := range i.trials[next] {
			record(key{p.name(), i.scenario.name}, found[n])
		}
		next++
	}
	for next < len(i.trials) {
		first := next
		err := b.inLab(ctx, i.scenario.cluster(), i.scenario.name, func(l *benchLab) error {
			for sound := true; sound && next < len(i.trials); {
				found := l.runTrial(ctx, i.scenario, i.trials[next], next)
				sound = len(measured(found)) == len(found)
				finish(found)
			}
			return nil
		})
		if next == first { // the lab has not started
			finish(slices.Repeat([]result{{err: err}}, len(i.trials[next])))
		} else if err != nil {
			b.logf("    closing the lab: %v", err)
		}
	}
}

// runTrial runs one repetition, again if the owner has changed before the failure.
func (b *benchLab) runTrial(ctx context.Context, sc scenario, together []peer, repetition int) (found []result) {
	for range trialTries {
		found = b.newTrial(sc, together, repetition).run(ctx)
		if !errors.Is(found[0].err, errMoved) {
			break
		}
		b.logf("    %v", found[0].err)
	}
	return found
}
