// Command bench runs consul-vip, keepalived and "consul lock" with a script through
// the same failures, on three hosts in network namespaces with a real Consul, and prints
// what a client and an observer on the segment saw of each. It also measures what the agent
// costs on a host, and what many hosts and many addresses cost.
//
// Progress goes to standard error, the report in Markdown to standard output and to
// the file that -out names, and its summary to the file that -readme names. It exits with 0
// if every repetition could be measured, with 1 if not,
// and with 130 if it was interrupted, whatever the figures are.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// options are the command line.
type options struct {
	bin      string
	n        int
	stops    int
	limit    time.Duration
	only     *regexp.Regexp
	sections sectionList // none: all
	out      string
	readme   string
	logs     string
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
	flag.IntVar(&o.n, "n", 5, "repetitions of the main failures; the others have half as many, or one")
	flag.IntVar(&o.stops, "stops", 3, "repetitions of the planned stop with thousands of addresses")
	flag.DurationVar(&o.limit, "limit", 0, "count what is not measured after this `time` as failed, and write the report (default: no limit)")
	only := flag.String("only", "", "run only what this regular `expression` matches, in \"PROGRAM/FAILURE\" such as \"consul-vip/planned stop\",\n\"consul-vip/at rest\", \"consul-vip/packets\", \"consul-vip/pools\", \"consul-vip/30 hosts\",\n\"consul-vip/scale 1000 idle\" or \"consul-vip/scale 5000 stop\"")
	flag.Var(&o.sections, "sections", "run only these sections of the page, a `list` out of "+sectionList(sections).String())
	flag.StringVar(&o.out, "out", "", "write the report to this `file` too; with -sections, rewrite only those in the file")
	flag.StringVar(&o.readme, "readme", "", "rewrite the table of failover times in this `file` from the page that -out names")
	flag.StringVar(&o.logs, "logs", "", "keep all logs and configurations in this new `directory`")
	flag.Parse()
	o.only, err = regexp.Compile(*only)
	switch {
	case err != nil:
		return o, fmt.Errorf("-only: %w", err)
	case o.n < 1 || o.stops < 1:
		return o, errors.New("-n and -stops must be positive")
	case o.limit < 0:
		return o, errors.New("-limit must not be negative")
	case o.rewrites() && *only != "":
		return o, errors.New("-sections with -out rewrites whole sections, so it excludes -only")
	case o.readme != "" && o.out == "":
		return o, errors.New("-readme needs -out")
	case len(o.measured()) == 0:
		return o, fmt.Errorf("-only: %q matches nothing", *only)
	case flag.NArg() > 0:
		return o, fmt.Errorf("unexpected arguments: %q", flag.Args())
	}
	if o.rewrites() {
		_, err = os.Stat(o.out) // before the run, not after it
	}
	return o, err
}

// rewrites reports whether the run changes a page that exists.
func (o options) rewrites() bool { return o.out != "" && len(o.sections) > 0 }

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
	if err := o.makeLogs(); err != nil {
		return err
	}
	m, err := describe(ctx, provided, p)
	if err != nil {
		return err
	}
	b := &bench{options: o, provided: provided, programs: p, began: time.Now()}
	found := b.measure(ctx)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return publish(m, o, found)
}

// findings are all that a run has measured.
type findings struct {
	failures results
	service  results
	tutorial results
	rest     scaleResults
	packets  packetCosts
	fleets   fleetResults
	scale    scaleResults
	pools    poolCosts
	updates  updateResults
}

// failed counts the repetitions that could not be measured.
func (f findings) failed() int {
	return f.failures.failed() + f.service.failed() + f.tutorial.failed() + f.rest.failed() + f.packets.failed + f.fleets.failed() + f.scale.failed() + f.pools.failed + f.updates.failed()
}

// measure measures all that the command line names. It goes on after an error.
func (b *bench) measure(ctx context.Context) findings {
	if b.limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, b.limit, errors.New("the time of -limit is over"))
		defer cancel()
	}
	return findings{
		failures: b.measureFailures(ctx), // first, so that the limit spares the README's figures
		service:  b.measureService(ctx),
		tutorial: b.measureTutorial(ctx),
		rest:     b.measureRest(ctx),
		packets:  b.measurePackets(ctx),
		fleets:   b.measureFleets(ctx),
		scale:    b.measureScale(ctx),
		pools:    b.measurePools(ctx),
		updates:  b.measureUpdates(ctx),
	}
}

// makeLogs makes the directory for the logs, if they are to be kept. The directory
// must be new, so that the logs of two runs do not mix.
func (o *options) makeLogs() (err error) {
	if o.logs == "" {
		return nil
	}
	o.logs, err = filepath.Abs(o.logs)
	if err != nil {
		return err
	}
	return os.Mkdir(o.logs, 0o755)
}

// publish prints the report and writes the files that the command line names.
func publish(m machine, o options, found findings) error {
	text := report(m, o, found)
	fmt.Print(text)
	if o.rewrites() {
		old, err := os.ReadFile(o.out)
		if err != nil {
			return err
		}
		text = rewrite(string(old), m, o, found)
	}
	if o.out != "" {
		if err := os.WriteFile(o.out, []byte(text), 0o644); err != nil {
			return err
		}
	}
	if o.readme != "" {
		if err := rewriteReadme(o.readme, text); err != nil {
			return err
		}
	}
	if failed := found.failed(); failed > 0 {
		return fmt.Errorf("%d repetitions could not be measured", failed)
	}
	return nil
}
