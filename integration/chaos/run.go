package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// settleLimit is how long it may take until every address has an owner again: Consul
// has to recover first.
const settleLimit = 90 * time.Second

// calmWait is how long chaos waits at most for the cluster to be calm.
const calmWait = 20 * time.Second

// options says what to run.
type options struct {
	programs   lab.Programs
	world      lab.World
	seed       uint64
	faults     int
	limit      time.Duration // begin no group after this time; 0: no limit
	maxARPRate int           // of the instances and the switch; 0: no limit
	keep       bool          // most addresses have on_outage = "keep", and there are long outages
	failover   bool          // with keep: they have "failover" instead, and there is a gateway
	wholeLog   bool          // write the merged log of the whole run
	nuisances  nuisances
	dir        string // for the files of violations
	out        io.Writer
}

// slower is how much longer an address may be without an owner because of max_arp_rate.
func (o options) slower() time.Duration {
	if o.maxARPRate == 0 {
		return 0
	}
	return vips / 2 * cappedProof // one host may have to prove all addresses of a family
}

// run is one run of faults.
type run struct {
	options
	journal journal
	grace   grace
	lab     *chaosLab
	watch   *watch
	summary summary

	mu         sync.Mutex // guards all following fields
	violations []violation
	during     string // description of the newest group
}

// chaos runs the faults and returns the violations.
func chaos(ctx context.Context, o options) (found []violation, err error) {
	r := &run{options: o, grace: grace{slower: o.slower()}}
	r.lab, err = newChaosLab(ctx, o, &r.journal)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.lab.Close()) }()
	for _, n := range r.lab.nodes {
		if err := r.lab.supervise(n, r.violated); err != nil {
			return nil, err
		}
	}
	r.watch = newWatch(r.lab, &r.grace, o.keeping(), r.violated)
	r.grace.extend(time.Now(), settleLimit)

	g, ctx := errgroup.WithContext(ctx)
	background, stop := context.WithCancel(ctx)
	g.Go(func() error { return r.watch.run(background) })
	g.Go(func() error {
		defer stop()
		if err := r.play(ctx); err != nil {
			return err
		}
		return r.finish(ctx)
	})
	err = g.Wait()
	r.write(true)
	if o.wholeLog {
		err = errors.Join(err, r.writeWholeLog())
	}
	r.summary.print(o.out)
	r.lab.printRates(o.out)
	r.lab.excuses.print(o.out)
	return r.violations, err
}

// violated records a violation.
func (r *run) violated(invariant, format string, args ...any) {
	v := violation{invariant: invariant, at: time.Now(), text: fmt.Sprintf(format, args...)}
	r.mu.Lock()
	v.during = r.during
	r.violations = append(r.violations, v)
	r.mu.Unlock()
	r.journal.noteAt(v.at, "VIOLATION", "%s: %s", invariant, v.text)
	fmt.Fprintf(r.out, "VIOLATION %s: %s: %s\n", v.at.UTC().Format("15:04:05.000"), invariant, v.text)
}

// play runs one group of faults after the other.
func (r *run) play(ctx context.Context) error {
	if err := r.settle(ctx); err != nil {
		return err
	}
	if err := r.annoy(ctx); err != nil {
		return err
	}
	began, settled := time.Now(), true
	for _, g := range r.schedule() {
		if r.limit > 0 && time.Since(began) > r.limit || lab.Sleep(ctx, g.Pause) != nil {
			break
		}
		if settled && (g.outageAlone() || g.promptAlone()) {
			r.awaitCalm(ctx) // these must move nothing, so no earlier fault may still move an address
		}
		settled = g.Settle
		if err := r.group(ctx, g); err != nil {
			return err
		}
		r.write(false)
	}
	return ctx.Err()
}

// group runs one group and reports what it did.
func (r *run) group(ctx context.Context, g Group) error {
	r.begin(g.String())
	began := time.Now()
	play := r.allFaults
	switch {
	case g.outageAlone():
		play = r.keepThrough
	case g.promptAlone():
		play = r.adoptThrough
	case g.serviceLeavesAlone():
		play = r.followService
	}
	noTarget, err := play(ctx, g)
	if err != nil {
		return fmt.Errorf("%s: %w", g, err)
	}
	over := time.Now()
	r.watch.calm.stir(over)
	if g.Settle {
		if err := r.settle(ctx); err != nil {
			return err
		}
	}
	gaps := r.watch.gapsSince(began)
	r.summary.group(g, noTarget, gaps)
	fmt.Fprintf(r.out, "%s  %s: %s without owner, settled after %v\n",
		over.UTC().Format("15:04:05"), g, longestOf(gaps), time.Since(over).Round(10*time.Millisecond))
	return nil
}

// begin names what violations from now on happen during.
func (r *run) begin(what string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.during = what
}

// allFaults runs the faults of a group at the same time. It returns the numbers of
// those that had no target.
func (r *run) allFaults(ctx context.Context, g Group) (noTarget map[int]bool, err error) {
	var mu sync.Mutex
	noTarget = make(map[int]bool)
	all, ctx := errgroup.WithContext(ctx)
	for _, f := range g.Faults {
		all.Go(func() error {
			_ = lab.Sleep(ctx, f.After)
			err := r.fault(ctx, f)
			if errors.Is(err, errNoTarget) || errors.Is(err, lab.ErrNoProcess) {
				mu.Lock()
				defer mu.Unlock()
				noTarget[f.Number] = true
				return nil
			}
			return err
		})
	}
	err = all.Wait()
	return noTarget, err
}

// fault runs one fault. An address may have no owner for a time after its beginning and
// after its end.
func (r *run) fault(ctx context.Context, f Fault) error {
	limit := ownerLimit
	if f.Kind == HostDeath || f.Kind == LeaderDeath {
		limit = deathLimit
	}
	if kinds[f.Kind].outage() {
		limit += f.Lasts
	}
	r.excuse(f, limit)
	r.journal.note("FAULT", "%s begins", f)
	err := r.lab.apply(ctx, f)
	r.journal.note("FAULT", "%s is over: %v", f, err)
	r.excuse(f, ownerLimit)
	return err
}

// excuse lets all addresses have no owner for a time, and an address that a stranger
// claims or that is left to its keeper for longer.
func (r *run) excuse(f Fault, limit time.Duration) {
	now := time.Now()
	r.grace.extend(now, limit)
	if f.Kind == ForeignClaim || f.Kind == ForeignHost {
		r.grace.extendOne(vipOf(f.VIP), now, contestLimit)
	}
	if kinds[f.Kind].consul {
		for _, vip := range r.keeping() {
			r.grace.extendOne(vip, now, limit+leftToKeeper)
		}
	}
}

// settle waits until Consul is ready and every address has an owner.
func (r *run) settle(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, settleLimit+r.slower())
	defer cancel()
	if err := r.lab.Cluster.WaitReady(limited); err != nil {
		return fmt.Errorf("consul did not recover: %w", err)
	}
	if err := lab.Await(limited, r.watch.settled); err != nil {
		if ctx.Err() == nil { // an interrupt is no violation
			r.violated("settles", "%v", err)
		}
		return fmt.Errorf("not settled: %w", err)
	}
	r.journal.note("watch", "settled")
	r.watch.checkUsage()
	return nil
}

// awaitCalm waits until no fault has an effect any more, or for calmWait.
func (r *run) awaitCalm(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, calmWait)
	defer cancel()
	_ = lab.Await(ctx, func() error { return r.watch.calm.check(time.Now()) })
}

// finish stops every instance and waits until no address is bound.
func (r *run) finish(ctx context.Context) error {
	if err := r.settle(ctx); err != nil {
		return err
	}
	r.awaitCalm(ctx) // for the late effects of the last fault
	r.begin("the end: all instances are stopped")
	r.grace.extend(time.Now(), time.Hour)
	ctx, cancel := context.WithTimeout(ctx, settleLimit)
	defer cancel()
	var all errgroup.Group
	for _, n := range r.lab.nodes {
		all.Go(func() error { return n.instance.stop(ctx) })
	}
	if err := all.Wait(); err != nil {
		return err
	}
	return lab.Await(ctx, func() error {
		bound, err := r.lab.bound()
		if err == nil && len(bound) > 0 {
			err = fmt.Errorf("still bound: %v", bound)
		}
		return err
	})
}

// write writes the files of violations. Unless it is the last call, it leaves out those
// for which the period after the violation is not over yet.
func (r *run) write(last bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range r.violations {
		v := &r.violations[i]
		if v.written || !last && time.Since(v.at) < after {
			continue
		}
		v.written = true
		file := filepath.Join(r.dir, fmt.Sprintf("chaos-%d-%d.log", r.seed, i+1))
		lines := r.lab.merge(v.at.Add(-before), v.at.Add(after))
		if err := writeViolation(file, r.options, *v, lines); err != nil {
			fmt.Fprintln(r.out, err)
			continue
		}
		fmt.Fprintf(r.out, "violation %d (%s): see %s\n", i+1, v.invariant, file)
	}
}
