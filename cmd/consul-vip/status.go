package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/lease/operator"
	"github.com/consul-vip/consul-vip/lease/state"
)

type statusCommand struct{ screen, stdout, stderr io.Writer }

func (*statusCommand) Synopsis() string { return "Show which node holds each address" }

func (c *statusCommand) Help() string {
	return help("status [-json] [-watch | -local] [options]", `
  Shows for every address below the prefix:

    - its owner: a node (with interface, MAC and start time), another program
      such as consul lock, or none
    - the members that contend for it, with their priorities
    - the reason if no node acquires it
    - the service that has asked for it, if it is from a pool

  A second table lists the tags that nodes ignore, except with -json or -watch.

  The command only talks to Consul, so it runs on any host. It needs read access
  to the keys, and to sessions for the names of other programs' locks.

  With -watch it shows every change as it happens, until SIGINT or SIGTERM stops
  it. With -watch and -json each change is one line.

  With -local it queries this host's agent instead, over the Unix socket that the
  agent's configuration names. That also works while Consul is down. It shows the
  state of each address, how long this host may hold it without a response from
  Consul (HOLD), how long the kernel keeps it without the agent (KERNEL), the
  service checks, the host checks and the latest transitions. Only root and the
  agent's user have access. Of the other options only -json and -timeout apply.

  Exit codes: 0 every address has an owner, 1 an address has none, or failure,
  2 usage. With -watch: 0 stopped. With -local: 0 the agent responded, 1 failure.`, c.flags(nil).FlagSet)
}

type statusFlags struct {
	*operatorFlags
	json, watch, local bool
	socket             string
}

func (c *statusCommand) flags(out io.Writer) *statusFlags {
	f := &statusFlags{operatorFlags: newOperatorFlags("status", out)}
	f.BoolVar(&f.json, "json", false, "print JSON")
	f.BoolVar(&f.watch, "watch", false, "keep running and show every change")
	f.BoolVar(&f.local, "local", false, "query this host's agent instead of Consul")
	f.StringVar(&f.socket, "socket", cmp.Or(config.Getenv(config.SocketVariable), config.DefaultSocket), "with -local: the `path` of the agent's socket")
	return f
}

func (c *statusCommand) Run(args []string) int {
	f := c.flags(c.stderr)
	if err := f.parse(args); err != nil {
		return exitCode(err)
	}
	switch err := noArguments(f.FlagSet, f.args); {
	case err != nil:
		return report(c.stderr, err)
	case f.local && f.watch:
		return report(c.stderr, usageError("-local cannot be combined with -watch; try watch -n1 consul-vip status -local"))
	case !f.local && given(f.FlagSet, "socket"):
		return report(c.stderr, usageError("-socket needs -local"))
	case f.local:
		return report(c.stderr, c.local(f))
	}
	d := newDisplay(c.screen, f)
	if f.watch {
		return report(c.stderr, c.watch(f, d))
	}
	return report(c.stderr, f.operate(func(ctx context.Context, o *operator.Operator) error {
		keys, err := o.State(ctx)
		if err != nil {
			return err
		}
		rows := operator.Statuses(keys)
		o.NameHolders(ctx, rows)
		if err := cmp.Or(d.show(rows), d.showIgnored(keys)); err != nil {
			return err
		}
		return ownerless(rows)
	}))
}

// watch shows every change until SIGTERM or SIGINT arrives. It continues while
// Consul does not answer, and reports only the first failure of a series.
func (c *statusCommand) watch(f *statusFlags, d *display) error {
	o, err := f.operator()
	if err != nil {
		return err
	}
	ctx, stop := untilStopSignal()
	defer stop()
	failing := false
	for rows, err := range o.Follow(ctx) {
		switch {
		case err == nil:
			if failing {
				fmt.Fprintln(c.stderr, "consul-vip: Consul is responding again")
			}
			if err := d.show(rows); err != nil {
				return err
			}
		case !failing:
			fmt.Fprintf(c.stderr, "consul-vip: %v; trying again\n", err)
		}
		failing = err != nil
	}
	return nil
}

// ownerless returns an error that names the addresses without an owner, and those whose
// owner is not known, or nil.
func ownerless(rows []operator.Status) error {
	found := map[string][]string{}
	for _, row := range rows {
		found[row.State] = append(found[row.State], row.VIP)
	}
	var texts []string
	if free := found[state.StatusFree]; len(free) > 0 {
		texts = append(texts, "no owner: "+strings.Join(free, ", "))
	}
	if unknown := found[state.StatusUnknown]; len(unknown) > 0 {
		texts = append(texts, "owner not known: "+strings.Join(unknown, ", "))
	}
	if len(texts) == 0 {
		return nil
	}
	return errors.New(strings.Join(texts, "; "))
}
