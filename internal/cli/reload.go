//go:build linux

package cli

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/cli/verdict"
	"github.com/consul-vip/consul-vip/internal/lib/clock"
	"github.com/consul-vip/consul-vip/internal/lib/printable"
	"github.com/consul-vip/consul-vip/internal/report/status"
)

const (
	// answerTime is how long the agent may take to answer one request. It reads thousands of addresses in about a second.
	answerTime = 10 * time.Second
	// settleTime is how long a fault may take to pass after the checks have decided, and an added address to find its owner.
	settleTime = 10 * time.Second
	// reloadPoll is the pause between two looks at the agent. A check's result has reached the member's entry by the next look.
	reloadPoll = verdict.PublishTime
)

func reloadHelp() string {
	return help("reload [-remove=ADDRESS ...] [-force] [options]", `
  Makes this host's agent read its files again, and checks the result. It needs
  root or the agent's user, and also works while Consul does not answer. Under
  Nomad, use "consul-vip deploy" instead.

  It first shows which addresses come and go. It changes nothing if the agent
  refuses the files, or if an address would go that -remove does not name.

  Then it waits until the checks have decided. It fails if this host can no longer
  take an address, if a hook can no longer run, or if a machine that is no member
  has an added address. It restores no file. To go back, restore the files and run
  it again, with -remove for each address that it has shown with a "+".

  The last host that removes an address also deletes its lock.

  Exit codes: 0 reloaded, 1 refused, worse than before or failure, 2 usage.`, newReloadFlags(nil).FlagSet)
}

type reloadFlags struct {
	*flag.FlagSet
	remove []string
	force  bool
	agent  status.Client
}

func newReloadFlags(out io.Writer) *reloadFlags {
	f := &reloadFlags{FlagSet: flagSet("reload", out)}
	f.Func("remove", "an `address` that may go; may be repeated", func(text string) error {
		addr, err := parseAddress(text)
		f.remove = append(f.remove, addr.String())
		return err
	})
	f.BoolVar(&f.force, "force", false, "warn instead of failing if the host is worse off; an address still needs -remove")
	f.StringVar(&f.agent.Path, "socket", cmp.Or(config.Getenv(config.SocketVariable), config.DefaultSocket), "the `path` of the agent's socket")
	f.IntVar(&f.agent.PID, "pid", 0, "for the systemd unit: reload this `process` as SIGHUP does, and fail only if it refuses")
	return f
}

func (c *console) runReload(args []string) int {
	f := newReloadFlags(c.stderr)
	if err := parse(f.FlagSet, args); err != nil {
		return exitCode(err)
	}
	return report(c.stderr, c.reload(context.Background(), f))
}

func (c *console) reload(ctx context.Context, f *reloadFlags) error {
	forUnit := given(f.FlagSet, "pid")
	switch {
	case f.NArg() > 0:
		return usageError(fmt.Sprintf("reload takes no arguments, got %q; the agent reads the files that it was started with", strings.Join(f.Args(), " ")))
	case forUnit && f.agent.PID <= 0: // kill(2) would take it for a group of processes
		return usageError("-pid needs the ID of a process")
	case forUnit && (f.force || f.remove != nil):
		return usageError("-pid applies any file that the agent accepts, so it takes neither -remove nor -force")
	}
	if !given(f.FlagSet, "socket") {
		f.agent = c.findSocket(ctx, f.agent)
	}
	if forUnit {
		return c.reloadProcess(ctx, f.agent)
	}
	return c.reloadAndJudge(ctx, f)
}

// findSocket returns the usual socket if the agent listens there, and otherwise the one that the unit's files name. The usual
// one goes first, because a changed socket takes effect only after a restart.
func (c *console) findSocket(ctx context.Context, usual status.Client) status.Client {
	if usual.Listens(ctx) {
		return usual
	}
	if cfg, err := config.Load(os.Environ(), c.packaged); err == nil && cfg.Socket != "" {
		usual.Path = cfg.Socket
	}
	return usual
}

func askReload(ctx context.Context, agent status.Reloader, r status.ReloadRequest) (status.ReloadResult, error) {
	ctx, cancel := withTimeout(ctx, answerTime)
	defer cancel()
	return agent.Reload(ctx, r)
}

func askStanding(ctx context.Context, agent status.Reloader) (status.Standing, error) {
	ctx, cancel := withTimeout(ctx, answerTime)
	defer cancel()
	return agent.Standing(ctx)
}

func refusedError(reason string) error {
	return fmt.Errorf("the agent has refused the reload, and nothing has changed: %s", reason)
}

// reloadAndJudge is the command without -pid.
func (c *console) reloadAndJudge(ctx context.Context, f *reloadFlags) error {
	result, err := askReload(ctx, f.agent, status.ReloadRequest{Guarded: true, Remove: f.remove})
	if err != nil {
		return explainSocket(err)
	}
	c.printLines(result.Changes)
	if result.Refused != "" {
		return refusedError(result.Refused)
	}
	if result.Restart != nil {
		fmt.Fprintf(c.stderr, "Warning: a change of %s takes effect only after a restart.\n", strings.Join(result.Restart, ", "))
	}
	faults, granted, err := awaitVerdict(ctx, f.agent, result)
	if len(granted) > 0 || result.Changes == nil {
		c.printLines(verdict.Lines(granted, nil))
	}
	switch {
	case err != nil:
		return fmt.Errorf("the agent has reloaded, but no longer answers: %w\n%s", err, notRestored)
	case faults == nil:
		fmt.Fprintln(c.stdout, "Reloaded. This host can still take its addresses.")
	case f.force:
		fmt.Fprintf(c.stderr, "Warning: %s\n", listFaults(faults))
		fmt.Fprintln(c.stdout, "Reloaded.")
	default:
		return fmt.Errorf("%s\n%s\nIf the failure is intended, as for a new check that fails on a database's replicas, add -force", listFaults(faults), notRestored)
	}
	c.accept(ctx, f.agent, f.remove)
	return nil
}

const notRestored = "The new configuration is in effect, and no file was restored. Correct or restore the files, and run the command again."

// explainSocket says what the error of a request for a reload means, or what to do about it.
func explainSocket(err error) error {
	switch {
	case errors.Is(err, status.ErrNoAgent):
		return fmt.Errorf(`%w: start the agent, or give the path of its socket with -socket; under Nomad, run "consul-vip deploy" instead`, err)
	case errors.Is(err, status.ErrUnknownRequest):
		return fmt.Errorf(`%w: restart it, so that it runs this version; under Nomad, run "consul-vip deploy" instead`, err)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w: run this as root or as the agent's user", err)
	}
	return fmt.Errorf("it is not known whether the agent has reloaded: %w", err)
}

// listFaults puts the first few faults on a line each.
func listFaults(faults []error) string {
	text := errors.Join(faults[:min(len(faults), verdict.Listed)]...).Error()
	if more := len(faults) - verdict.Listed; more > 0 {
		text += "\n" + printable.More(more)
	}
	return text
}

func (c *console) printLines(lines []string) {
	for _, line := range lines {
		fmt.Fprintln(c.stdout, line)
	}
}

// awaitVerdict returns the faults once two looks in a row are final, or when the time is up. granted are the addresses that
// services have got from a new pool, because the agent learns of those only after the reload.
func awaitVerdict(ctx context.Context, agent status.Reloader, r status.ReloadResult) (faults []error, granted []string, err error) {
	deadline := time.Now().Add(r.Decides.Duration() + settleTime)
	before := r.Baseline.Standing
	var last reloadVerdict
	for clock.Sleep(ctx, reloadPoll) {
		now, err := askStanding(ctx, agent)
		if err != nil {
			return nil, granted, err
		}
		granted = newlyGranted(before.Member, now.Member, r.Baseline.Added)
		v := judgeReload(before, now, slices.Concat(r.Baseline.Added, granted))
		if v.final && last.final || time.Now().After(deadline) {
			return v.faults, granted, nil
		}
		last = v
	}
	return nil, granted, context.Cause(ctx)
}

// accept tells the agent that the reload has passed, and has it delete the locks of removed addresses.
func (c *console) accept(ctx context.Context, agent status.Reloader, removed []string) {
	ctx, cancel := withTimeout(ctx, answerTime)
	defer cancel()
	if err := agent.Accept(ctx, removed); err != nil && removed != nil {
		fmt.Fprintf(c.stderr, "Warning: the lock of a removed address may remain, and \"consul-vip status\" then fails. To delete it, run the command again: %v\n", err)
	}
}
