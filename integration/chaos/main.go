// Command chaos tries to make consul-vip break its promises: on three hosts with a real
// Consul, whose agents there are clients or servers, it causes all kinds of faults, one after the other or two at a time, while an
// observer asks every ten milliseconds which host has each of ten addresses.
//
// The faults and their times depend only on the layout and the seed, which are printed
// and can be given. invariants.go has what must always hold. How soon an address must
// return is left to the simulation. For every violation, chaos writes a file
// with all logs, faults and observations around it.
//
// It exits with 0 if everything held, with 1 if not, and with 130 if it was interrupted.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

func main() {
	o := options{out: os.Stdout, world: lab.Clients}
	bin := flag.String("bin", lab.Binary(), "the consul-vip `binary` to try (default: built now, as bin/consul-vip)")
	flag.Var(&o.world, "world", "how Consul runs: \"clients\" on the hosts, its servers elsewhere and on a network of their own,\nor \"servers\" on the hosts and one network")
	flag.Uint64Var(&o.seed, "seed", shortSeed(), "the faults depend on this `number`")
	flag.IntVar(&o.faults, "faults", 200, "how many faults")
	flag.StringVar(&o.dir, "out", ".", "`directory` for the files of violations")
	flag.IntVar(&o.maxARPRate, "max-arp-rate", 0, "set max_arp_rate to this `number`, and let the switch shut down a port that exceeds it")
	flag.BoolVar(&o.keep, "keep", false, "set on_outage = \"keep\" for most addresses, and add long outages of Consul")
	flag.BoolVar(&o.failover, "failover", false, "as -keep, but set on_outage = \"failover\", and let owners fail during the outages")
	flag.BoolVar(&o.wholeLog, "log", false, "also write the merged log of the whole run")
	list := flag.Bool("list", false, "only list the faults")
	annoying := flag.String("nuisances", "", "what lasts for the whole run: none, or a `list` out of "+nuisancesOf(lab.Clients).String()+"\n(default: drawn by the seed)")
	flag.Parse()
	o.keep = o.keep || o.failover
	var err error
	o.nuisances, err = parseNuisances(*annoying, o.world, o.seed)
	if err != nil {
		fmt.Fprintln(os.Stderr, "chaos: -nuisances:", err)
		os.Exit(lab.ExitUsage)
	}
	if *list {
		printSchedule(o)
		return
	}
	os.Exit(lab.Main("chaos", func(ctx context.Context) error { return tryAll(ctx, o, *bin) }))
}

// modeFlags returns the flags that repeat the mode of a run.
func (o options) modeFlags() string {
	return o.rateFlag() + o.keepFlag() + " -nuisances " + o.nuisances.String()
}

// shortSeed draws a seed that is short to type.
func shortSeed() uint64 { return rand.Uint64N(1_000_000) }

// printSchedule prints the faults, each with the time since the end of the group before.
func printSchedule(o options) {
	for _, g := range o.schedule() {
		for _, f := range g.Faults {
			fmt.Fprintf(o.out, "%v later, %s\n", g.Pause+f.After, f)
		}
	}
}

// tryAll runs the faults. It returns an error if an invariant was violated.
func tryAll(ctx context.Context, o options, bin string) (err error) {
	// Entering a namespace may start this program once more, with another seed, so the
	// seed is printed after that.
	o.programs, err = lab.Prepare(ctx, bin, os.Stderr)
	if err != nil {
		return err
	}
	began := time.Now()
	fmt.Fprintf(o.out, "world %s, seed %d, %d faults%s\n", o.world, o.seed, o.faults, o.modeFlags())
	found, err := chaos(ctx, o)
	fmt.Fprintf(o.out, "\nworld %s, seed %d, %v: %d violations\n", o.world, o.seed, time.Since(began).Round(time.Second), len(found))
	if len(found) > 0 {
		err = errors.Join(fmt.Errorf("violated: %s", strings.Join(invariantsOf(found), ", ")), err)
	}
	return err
}
