package cli

import (
	"context"
	"io"
	"os/signal"
	"syscall"

	"github.com/hashicorp/nomad/api"

	"github.com/consul-vip/consul-vip/internal/cli/deploy"
)

func deployHelp() string {
	return help("deploy [options] [FILE|DIR ...]", `
  Runs the job that "consul-vip job" prints, and stops a bad update at its first
  host. The file - is standard input.

    consul-vip deploy vip.hcl

  It first shows which addresses come and go. It changes nothing if a served
  address would go that -remove does not name, if the update would evict a job or
  stop an agent, or if an agent has stopped working for a cause outside the job.

  Then it updates one host at a time. Each new agent must become ready, and be as
  able as before to take each address that stays. If one fails, or if you press
  Ctrl-C, it reverts the job and waits until the changed hosts are back. If the
  command is killed, run it again.

  Each run takes the whole job from its files and options, so repeat them all.

  It reaches Nomad by NOMAD_ADDR, NOMAD_TOKEN, NOMAD_NAMESPACE and the other
  variables of the command nomad. That token needs read-job, submit-job and
  read-logs in the namespace, and must read nodes. The token for Consul needs read
  access to the keys, and write access if an address goes. With pools, it must
  also read their services and all nodes.

  Exit codes: 0 deployed, 1 refused, reverted or failure, 2 usage, 3 a problem in
  the configuration. After 0, each connected client that had an agent runs the
  job, and each address has a fit owner, except as the warnings say.`, newDeployFlags(nil).FlagSet)
}

type deployFlags struct {
	*operatorFlags
	job    *jobOptions
	update deploy.Update
}

func newDeployFlags(out io.Writer) *deployFlags {
	// The configuration has the prefix, and its checks decide the times.
	f := &deployFlags{operatorFlags: newConnectionFlags("deploy", out)}
	f.job = addJobFlags(f.FlagSet)
	f.Lookup("nomad-version").Usage = "Nomad's `version`, such as 1.10 (default: that of its oldest server)"
	f.Lookup("max-parallel").Usage += ", and that a bad update reaches"
	f.Func("remove", "a served `address` that may go; may be repeated", func(text string) error {
		addr, err := parseAddress(text)
		f.update.Remove = append(f.update.Remove, addr.String())
		return err
	})
	f.BoolVar(&f.update.DryRun, "dry-run", false, "only show the addresses that come and go, and the reasons to refuse")
	f.BoolVar(&f.update.Force, "force", false, "warn instead of refusing or reverting; a served address still needs -remove")
	return f
}

func (c *console) runDeploy(args []string) int {
	f := newDeployFlags(c.stderr)
	if err := parse(f.FlagSet, args); err != nil {
		return exitCode(err)
	}
	return report(c.stderr, c.deploy(f))
}

func (c *console) deploy(f *deployFlags) error {
	u := &f.update
	if err := f.job.check(f.FlagSet); err != nil {
		return err
	}
	texts, files, err := f.job.sources(f.FlagSet, c.stdin, c.packaged)
	if err != nil {
		return err
	}
	if u.Config, _, err = texts.Collect(f.job.ClientEnv(), files...); err != nil {
		return err
	}
	if u.Nomad, err = deploy.NewNomad(api.DefaultConfig()); err != nil {
		return err
	}
	if !given(f.FlagSet, "nomad-version") {
		version, err := u.Nomad.Version(context.Background())
		if err != nil {
			return err
		}
		if err := f.job.SetNomadVersion(version); err != nil {
			return err
		}
	}
	if u.Job, err = c.renderJob(f.job, texts, files); err != nil {
		return err
	}
	f.prefix = u.Config.Consul.Prefix
	if _, err := f.operator(); err != nil {
		return err
	}
	u.Consul = deploy.Consul{Client: f.client, Prefix: f.prefix, Explain: f.explain}
	u.Progress = c.stdout
	u.Warnings = c.stderr

	signal.Ignore(syscall.SIGPIPE) // a revert must outlive the reader of the output, which Ctrl-C ends too
	ctx, stop := untilSignal(syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	defer stop()
	return u.Run(ctx)
}
