// Command bench runs consul-vip, keepalived and "consul lock" with a script through
// the same failures, on three hosts in network namespaces with a real Consul, whose
// agents there are clients and then servers, and prints what a client and an observer on
// the segment saw of each.
//
// Progress goes to standard error, the report in Markdown to standard output and to
// the file that -out names. It exits with 0 if every repetition could be measured,
// with 1 if not, and with 130 if it was interrupted, whatever the figures are.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// options are the command line.
type options struct {
	bin    string
	worlds []lab.World
	n      int
	only   *regexp.Regexp
	out    string
	logs   string
}

func main() {
	o, err := parse()
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(lab.ExitUsage)
	}
	os.Exit(lab.Main("bench", func(ctx context.Context) error { return run(ctx, o) }))
}

// parse reads the command line.
func parse() (o options, err error) {
	flag.StringVar(&o.bin, "bin", lab.Binary(), "the consul-vip `binary` to measure (default: built now, as bin/consul-vip)")
	o.worlds = lab.Worlds
	flag.Func("world", "how Consul runs: \"clients\" on the hosts, its servers elsewhere and on a network of their own,\nor \"servers\" on the hosts and one network (default: both, one after the other)", func(name string) error {
		o.worlds = make([]lab.World, 1)
		return o.worlds[0].Set(name)
	})
	flag.IntVar(&o.n, "n", 10, "repetitions of each failure with consul-vip; half as many with the other programs")
	only := flag.String("only", "", "run only what this regular `expression` matches, in \"PROGRAM/FAILURE\" such as \"consul-vip/planned stop\"")
	flag.StringVar(&o.out, "out", "", "write the report to this `file` too")
	flag.StringVar(&o.logs, "logs", "", "keep all logs and configurations in this new `directory`")
	flag.Parse()
	switch o.only, err = regexp.Compile(*only); {
	case err != nil:
		return o, fmt.Errorf("-only: %w", err)
	case o.n < 1:
		return o, errors.New("-n must be positive")
	case flag.NArg() > 0:
		return o, fmt.Errorf("unexpected arguments: %q", flag.Args())
	}
	return o, nil
}

// run measures all that is planned and publishes the report.
func run(ctx context.Context, o options) (err error) {
	provided, err := lab.Prepare(ctx, o.bin, os.Stderr)
	if err != nil {
		return err
	}
	p, err := findPrograms()
	if err != nil {
		return err
	}
	if o.measures(lastRelease) {
		if p.release, err = buildRelease(ctx); err != nil {
			return err
		}
	}
	if err := o.makeLogs(); err != nil {
		return err
	}
	m, err := describe(ctx, provided, p)
	if err != nil {
		return err
	}
	var (
		all    []worldResults
		others other
	)
	for _, w := range o.worlds {
		r, found, err := o.runWorld(ctx, w, provided, p)
		if err != nil {
			return err
		}
		if len(all) == 0 {
			others = found
		}
		all = append(all, worldResults{w, r})
	}
	return publish(m, o, all, others)
}

// other is what is measured beside the failures, in the first world only.
type other struct {
	telemetry telemetryCosts
	pools     poolCosts
	scale     scaleResults
}

// measureOther measures the part of it that the command line names.
func (b *benchLab) measureOther(ctx context.Context, o options) (found other, err error) {
	if o.only.MatchString(telemetryKey) {
		if found.telemetry, err = b.measureTelemetry(ctx); err != nil {
			return found, err
		}
	}
	if o.only.MatchString(poolsKey) {
		if found.pools, err = b.measurePools(ctx); err != nil {
			return found, fmt.Errorf("pools: %w", err)
		}
	}
	sizes := slices.DeleteFunc(slices.Clone(scaleSizes), func(n int) bool {
		return !o.only.MatchString(fmt.Sprintf("%s %d", scaleKey, n))
	})
	found.scale, err = b.measureScale(ctx, sizes)
	return found, err
}

// runWorld measures all that is planned in a world.
func (o options) runWorld(ctx context.Context, w lab.World, provided lab.Programs, p programs) (r results, others other, err error) {
	c := lab.Config{Programs: provided, Cluster: w.Cluster()}
	if o.logs != "" {
		c.Dir = filepath.Join(o.logs, w.String())
	}
	b, err := newBenchLab(ctx, c, p)
	if err != nil {
		return nil, others, err
	}
	defer func() { err = errors.Join(err, b.Close()) }()
	if w == o.worlds[0] {
		if others, err = b.measureOther(ctx, o); err != nil {
			return nil, others, err
		}
	}
	r = b.runAll(ctx, plan(o, w))
	return r, others, context.Cause(ctx)
}

// makeLogs makes the directory for the logs, if they are to be kept. The directory
// must be new: Consul would go on with the data of another run.
func (o *options) makeLogs() (err error) {
	if o.logs == "" {
		return nil
	}
	if o.logs, err = filepath.Abs(o.logs); err != nil {
		return err
	}
	return os.Mkdir(o.logs, 0o755)
}

// publish prints the report and writes it to the file, if there is to be one.
func publish(m machine, o options, all []worldResults, others other) error {
	text := report(m, o, all, others)
	fmt.Print(text)
	if o.out != "" {
		if err := os.WriteFile(o.out, []byte(text), 0o644); err != nil {
			return err
		}
	}
	failed := 0
	for _, w := range all {
		failed += w.failed()
	}
	if failed > 0 {
		return fmt.Errorf("%d repetitions could not be measured", failed)
	}
	return nil
}
