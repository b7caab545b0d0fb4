package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// errNotDone says that a measurement has taken too long.
var errNotDone = errors.New("not done in time")

// bench is a run of the benchmark.
type bench struct {
	options
	provided lab.Programs
	programs programs
	began    time.Time
	labs     atomic.Int32 // started so far
}

// benchLab is one of its labs.
type benchLab struct {
	*bench
	*lab.Lab
}

// inLab does some work in a new lab. That takes a few seconds, and nothing that one
// measurement leaves behind can spoil the next.
func (b *bench) inLab(ctx context.Context, cluster lab.ClusterConfig, name string, work func(*benchLab) error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	number := b.labs.Add(1)
	b.logf("lab %d: %s", number, name)
	c := lab.Config{Programs: b.provided, Cluster: cluster}
	if b.logs != "" {
		c.Dir = filepath.Join(b.logs, fmt.Sprintf("lab-%02d", number))
	}
	l, err := lab.Start(ctx, c)
	if err != nil {
		return err
	}
	return errors.Join(work(&benchLab{b, l}), l.Close())
}

// logf reports the progress. Several goroutines may call it: each line is one write.
func (b *bench) logf(format string, args ...any) {
	line := fmt.Sprintf("%6.1f s  %s\n", time.Since(b.began).Seconds(), fmt.Sprintf(format, args...))
	_, _ = os.Stderr.WriteString(line)
}

// keepLogs writes the daemons' output to files of this name, if logs are to be kept.
func (b *bench) keepLogs(name string, daemons []*daemon) error {
	if b.logs == "" {
		return nil
	}
	var errs []error
	for _, d := range daemons {
		errs = append(errs, os.WriteFile(filepath.Join(d.Host.Dir, name+".log"), []byte(d.output()), 0o644))
	}
	return errors.Join(errs...)
}

// dump reports the end of the daemons' output, for a measurement that failed.
func (b *bench) dump(daemons []*daemon) {
	const tail = 15
	for _, d := range daemons {
		lines := strings.Split(strings.TrimSpace(d.output()), "\n")
		lines = lines[max(0, len(lines)-tail):]
		b.logf("    last output of %s on %s:\n      %s", filepath.Base(d.Command.Args[0]), d.Host.Name, strings.Join(lines, "\n      "))
	}
}
