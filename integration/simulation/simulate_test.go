package simulation

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

var (
	seed    = flag.Uint64("seed", 1, "`seed` of the faults")
	faults  = flag.Int("faults", 400, "`number` of faults")
	part    = flag.Int("part", 0, "run only this `part` of the clusters, from 0")
	parts   = flag.Int("parts", 1, "`number` of parts")
	only    = flag.Uint64("only", 0, "run only the cluster with this `seed`, as a violation names it")
	inject  = flag.String("inject", "", "inject only the faults with these `numbers`, as a violation names them")
	without = flag.String("without", "", "leave out the kinds of faults that match this `regexp`")
	within  = flag.String("kinds", "", "inject only the kinds of faults that match this `regexp`")
	with    = flag.String("with", "", "run only clusters that have these `options`, such as failover,cap")
	half    = flag.String("half", "failover", "without -with, every other cluster has these `options`; empty: as they are drawn")
	find    = flag.String("find", "", "report only the violations that match this `regexp`")
	shrinks = flag.Duration("shrink", 30*time.Second, "`time` to look for a few of the faults that are enough for a violation")
	enough  = flag.Int("enough", 3, "start no cluster after this `number` of violations")
	lasts   = flag.Duration("for", 24*time.Hour, "start no cluster after this `time`")
	out     = flag.String("out", "", "`directory` for the logs of violations; default: a temporary one")
)

// perCluster is how many faults one cluster gets.
const perCluster = 40

// clustersPerSeed is how many seeds of clusters belong to the seed of a run.
const clustersPerSeed = 1_000_000

// TestSimulate runs as many clusters as the faults need. It runs one at a time: two that met at a mutex would not
// repeat exactly.
func TestSimulate(t *testing.T) {
	needsOverlay(t)
	if *out == "" {
		*out = filepath.Join(os.TempDir(), "consul-vip-simulation")
	}
	if *without != "" {
		leaveOut(regexp.MustCompile(*without))
	}
	if *within != "" {
		keepOnly(regexp.MustCompile(*within))
	}
	if *only != 0 {
		journalSize = 500_000 // the cause may lie minutes before the report
	}
	chosen, err := parseNumbers(*inject)
	if err != nil {
		t.Fatal(err)
	}
	began, violated, sum := time.Now(), 0, digest(0)
	for _, seed := range seeds(t) {
		if violated >= *enough || time.Since(began) > *lasts {
			break
		}
		if !t.Run(fmt.Sprint(seed), func(t *testing.T) { sum += simulate(t, seed, chosen) }) {
			violated++
		}
	}
	fmt.Printf("in %s:\n%s\n", time.Since(began).Round(time.Millisecond), stats)
	if replays(t) {
		fmt.Printf("digest %s, of part %d of %d\n", sum, *part+1, *parts)
	}
}

// parseNumbers reads the numbers of faults. Without any, all are meant.
func parseNumbers(text string) (numbers []int, err error) {
	if text == "" {
		return allFaults(), nil
	}
	for s := range strings.SplitSeq(text, ",") {
		n, err := strconv.Atoi(s)
		if err != nil {
			return nil, err
		}
		numbers = append(numbers, n)
	}
	return numbers, nil
}

func formatNumbers(numbers []int) string {
	if len(numbers) == 0 {
		return "0" // no fault has this number
	}
	return strings.Trim(strings.ReplaceAll(fmt.Sprint(numbers), " ", ","), "[]")
}

func allFaults() (numbers []int) {
	for n := range perCluster {
		numbers = append(numbers, n+1)
	}
	return numbers
}

// seeds are those of the clusters.
func seeds(t *testing.T) (seeds []uint64) {
	if *only != 0 {
		return []uint64{*only}
	}
	const hopeless = 10_000 // clusters; any few options meet much sooner
	first := *seed * clustersPerSeed
	for i, next := 0, first; i < (*faults+perCluster-1)/perCluster; next++ {
		if i == 0 && next == first+hopeless {
			t.Fatalf("none of %d clusters has the options %s; -kinds or -without may rule one out", hopeless, cmp.Or(*with, *half))
		}
		if *with != "" && !hasOptions(t, next, strings.Split(*with, ",")) {
			continue
		}
		if *with == "" && *half != "" && hasOptions(t, next, strings.Split(*half, ",")) != (i%2 == 0) {
			continue
		}
		if i/2%*parts == *part { // in pairs, so that each part has both halves
			seeds = append(seeds, next)
		}
		i++
	}
	return seeds
}

// hasOptions reports whether the cluster of a seed has all of some options.
func hasOptions(t *testing.T, seed uint64, names []string) (has bool) {
	wanted := slices.DeleteFunc(slices.Clone(options), func(o option) bool { return !slices.Contains(names, o.name) })
	if len(wanted) != len(names) {
		t.Fatalf("one of %q is no option", names)
	}
	synctest.Test(t, func(*testing.T) {
		c := newCluster(seed)
		defer c.consul.Close()
		has = !slices.ContainsFunc(wanted, func(o option) bool { return !o.has(c) })
	})
	return has
}

// simulate runs one cluster with the faults of these numbers, and reports a violation.
func simulate(t *testing.T, seed uint64, chosen []int) digest {
	c := run(t, seed, chosen, stats.add)
	t.Logf("cluster %d has the digest %s", seed, c.log.digest())
	switch {
	case c.failures.any() && *findingsFile != "" && tolerable(seed, *only != 0, &c.failures):
		finding{Kind: c.failures.kind(), Text: c.failures.String(), Repeat: repeat(seed)}.appendTo(t, *findingsFile)
	case c.failures.any() && regexp.MustCompile(*find).MatchString(c.failures.String()):
		few := withFewFaults(t, seed, c)
		t.Errorf("seed %d: %s\n%d faults are enough, with the digest %s: %s INJECT=%s\nlog: %s", seed, &few.failures,
			len(few.injected()), few.log.digest(), repeat(seed), formatNumbers(few.injected()), few.write(t, seed))
	case *only != 0:
		fmt.Println("log:", c.write(t, seed))
	}
	return c.log.digest()
}

// withFewFaults returns a run of a failed cluster that has the same kind of violation, with as few faults as it finds.
func withFewFaults(t *testing.T, seed uint64, c *cluster) *cluster {
	shrink(c.injected(), time.Now().Add(*shrinks), func(fewer []int) bool {
		again := run(t, seed, fewer, func(*cluster) {})
		fails := again.failures.kind() == c.failures.kind() && again.failures.anyGrave() == c.failures.anyGrave()
		if fails {
			c = again
		}
		return fails
	})
	return c
}

// repeat is the command that runs a cluster again. The kinds decide which faults its seed draws.
func repeat(seed uint64) string {
	quote := func(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }
	command := fmt.Sprintf("make simulate ONLY=%d", seed)
	if *within != "" {
		command += " KINDS=" + quote(*within)
	}
	if *without != "" {
		command += " WITHOUT=" + quote(*without)
	}
	return command
}

// stuckAfter is the real time in which virtual time passes, also on a busy machine. If it does
// not, there is a loop, or a goroutine that waits for a mutex.
const stuckAfter = 90 * time.Second

// run runs one cluster with the faults of these numbers. ended is called in its bubble.
func run(t *testing.T, seed uint64, chosen []int, ended func(*cluster)) (c *cluster) {
	needsOverlay(t)
	var running atomic.Pointer[cluster]
	over := make(chan struct{})
	defer close(over)
	look := time.NewTicker(stuckAfter) // not in watch: the process's first timer takes a mutex, at which the bubble must not wait
	defer look.Stop()
	go watch(seed, &running, look.C, over)
	synctest.Test(t, func(*testing.T) {
		c = newCluster(seed).withChronicle()
		running.Store(c)
		c.run(choose(c.drawRounds(seed, perCluster), chosen))
		ended(c)
	})
	return c
}

// watch ends the test if the cluster is stuck before it is over.
func watch(seed uint64, running *atomic.Pointer[cluster], look <-chan time.Time, over <-chan struct{}) {
	for last := time.Duration(-1); ; {
		select {
		case <-look:
		case <-over:
			return
		}
		c := running.Load()
		now := c.log.latest()
		if now == last {
			stuck(seed, c)
		}
		last = now
	}
}

// stuck ends the test with all that helps to find the reason.
func stuck(seed uint64, c *cluster) {
	stacks := make([]byte, 1<<20)
	stacks = stacks[:runtime.Stack(stacks, true)]
	panic(fmt.Sprintf("seed %d is stuck:\n%s\n%s", seed, c.log, stacks))
}

// write writes the log of a cluster and returns its name.
func (c *cluster) write(t *testing.T, seed uint64) string {
	var b strings.Builder
	fmt.Fprintf(&b, "seed %d\n%s\n\n", seed, &c.failures)
	for i, round := range c.rounds {
		for _, f := range round {
			fmt.Fprintf(&b, "round %d: %s\n", i, f)
		}
	}
	fmt.Fprintf(&b, "\ntheme %d, %d hosts, options %q\n%+v\n\n%s", c.theme, len(c.hosts), c.options(), c.base, c.log)
	name := filepath.Join(*out, fmt.Sprintf("%d.log", seed))
	if err := os.MkdirAll(*out, 0o755); err != nil {
		t.Log(err)
	}
	if err := os.WriteFile(name, []byte(b.String()), 0o644); err != nil {
		t.Log(err)
	}
	return name
}
