//go:build linux

package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/cli/doctor"
	"github.com/consul-vip/consul-vip/internal/lib/printable"
	"github.com/consul-vip/consul-vip/lease/consul"
)

type doctorFlags struct {
	*flag.FlagSet
	files  paths
	json   bool
	consul consul.Flags
}

func doctorHelp() string {
	return help("doctor [-config=FILE|DIR ...] [-json] [options]", `
  Checks what the agent requires of this host and of Consul, and what floating
  addresses do to Consul and Nomad on this host. For each requirement it prints
  ok, or what is wrong, what that costs and how to fix it. Warnings and problems
  come last.

  It works with or without a running agent. It asks that agent for the results of
  the service checks, or else runs each once. It runs no hook, and changes no
  setting.

  It fails if this host's agent cannot use Consul, is not a member, or keeps
  exiting under systemd or Nomad, and it quotes the agent's reason.

  On a standby it probes for the IPv4 addresses that other members serve, and fails
  if another machine answers too. If that machine broadcasts its answer, the owner
  hears it, and acts as on_conflict says: by default it gives the address up.

  Without -config it reads /etc/consul-vip. If there is no configuration, it
  assumes the defaults and the addresses of this host's running agent. Give it
  the agent's environment and token, because it checks that token's permissions.
  It finds a Nomad client at port 4646, or by NOMAD_ADDR and NOMAD_TOKEN.

  If Nomad runs the agent, it takes the files and variables from that task
  instead. With -config it then compares your files with what the task runs.

  Run it as root. It sends frames, asks the running agent, and searches the Consul
  agent's files for advertise_addr. The agent does not search them, so it warns
  about bind_addr even if you have set advertise_addr.

  If Nomad has ACLs or TLS, set NOMAD_ADDR to this host's client, and NOMAD_TOKEN
  (agent and node read, read-job, read-logs), NOMAD_CACERT, NOMAD_CLIENT_CERT
  and NOMAD_CLIENT_KEY.

  The checks have these limits:

    - doctor does not read /etc/default/consul-vip or the unit's credentials.
    - If the agent has no result for a required check, doctor runs the check once,
      as your user. A failure is only a warning where an address follows a role,
      as on a database's replica.
    - It tests "listeners" only on the owner, and "probes" only on a standby. It
      does not find a switch that answers for a dead host.
    - "conflicts" needs Consul, and skips addresses that are moving or have
      bind = false, and all with max_arp_rate. It has time for about 400. It
      takes a card of the owner that is up without an address for another machine.
    - It pings at most 16 members on a link, the owners first.
    - "udp" skips ports from 32768 on, and "consul-rpc" sees only the version of
      the local Consul agent.
    - If the members use the virtual IP as their own gateway, "addresses" reports
      it until a member has bound it.

  Exit codes: 0 no problem (there may be warnings), 1 a problem, 2 usage,
  3 invalid configuration.`, newDoctorFlags(nil).FlagSet)
}

func newDoctorFlags(out io.Writer) *doctorFlags {
	f := &doctorFlags{FlagSet: flagSet("doctor", out)}
	f.Var(&f.files, "config", "configuration `file`, or a directory with *.hcl files; may be repeated")
	f.BoolVar(&f.json, "json", false, "print JSON")
	f.consul.Register(f.FlagSet)
	return f
}

func (c *console) runDoctor(args []string) int {
	f := newDoctorFlags(c.stderr)
	if err := parse(f.FlagSet, args); err != nil {
		return exitCode(err)
	}
	if err := noArguments(f.FlagSet, f.Args()); err != nil {
		return report(c.stderr, err)
	}
	cfg, task, err := doctor.ConfigOfTask(f.files)
	if task == nil {
		if len(f.files) == 0 && config.HasFiles(packagedConfig) {
			f.files = paths{packagedConfig}
		}
		cfg, err = configToExamine(f.files)
	}
	if err != nil {
		return report(c.stderr, err)
	}
	ctx, stop := untilStopSignal()
	defer stop()
	ctx, cancel := withTimeout(ctx, 2*defaultTimeout)
	defer cancel()
	facts, err := doctor.Gather(ctx, cfg, f.files, task, &f.consul)
	if err != nil {
		return report(c.stderr, err)
	}
	findings := doctor.Examine(facts)
	if f.json {
		enc := json.NewEncoder(c.stdout)
		enc.SetIndent("", "  ")
		enc.SetEscapeHTML(false)
		err = enc.Encode(findings)
	} else {
		printFindings(c.stdout, findings)
	}
	return report(c.stderr, cmp.Or(err, problemsIn(findings)))
}

// configToExamine loads the configuration. If there is none, it returns the defaults without an address.
func configToExamine(files []string) (*config.Config, error) {
	if len(files) > 0 || addressesInEnvironment() {
		return config.Load(os.Environ(), files...)
	}
	settings, err := config.LoadConsul(os.Environ())
	return &config.Config{
		Consul:    settings,
		Socket:    cmp.Or(config.Getenv(config.SocketVariable), config.DefaultSocket),
		HostCheck: config.HostCheck{Interval: config.DefaultHostCheckInterval, Misses: config.DefaultHostCheckMisses},
	}, err
}

// printFindings prints a line for each finding, and below it the cost and the fix. The warnings and then the problems come
// last, where they stay on the screen.
func printFindings(out io.Writer, findings []doctor.Finding) {
	severity := map[doctor.Status]int{doctor.Warning: 1, doctor.Problem: 2}
	bySeverity := func(a, b doctor.Finding) int { return cmp.Compare(severity[a.Status], severity[b.Status]) }
	for _, f := range slices.SortedStableFunc(slices.Values(findings), bySeverity) {
		fmt.Fprintf(out, "%-8s %-16s %s\n", f.Status, f.Check, printable.Line(f.Found))
		for _, detail := range [][2]string{{"cost:", f.Cost}, {"fix:", f.Fix}, {"in:", f.Where}} {
			if detail[1] != "" {
				fmt.Fprintf(out, "%25s %s\n", detail[0], printable.Line(detail[1]))
			}
		}
	}
}

// problemsIn returns an error that counts the problems, or nil if there is none.
func problemsIn(findings []doctor.Finding) error {
	n := 0
	for _, f := range findings {
		if f.Status == doctor.Problem {
			n++
		}
	}
	switch n {
	case 0:
		return nil
	case 1:
		return errors.New("found 1 problem")
	}
	return fmt.Errorf("found %d problems", n)
}
