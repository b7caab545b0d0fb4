package scene

import (
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// CLI runs the commands of consul-vip about a scene, and reads their output.
type CLI struct{ s *Scene }

// Result is how a command of consul-vip ended.
type Result struct {
	Code           int
	Stdout, Stderr string
}

// crashed reports whether a signal or Go's runtime has ended the command.
func (r Result) crashed() bool {
	return r.Code < 0 || r.Code == 2 && strings.Contains(r.Stderr, "\ngoroutine ")
}

// blamesConsul reports whether the command has failed because Consul is down or has no leader.
func (r Result) blamesConsul() bool {
	return r.Code == 1 && strings.Contains(r.Stderr, "consul-vip: Consul does not answer")
}

func (cli CLI) command(args []string) lab.Command {
	return lab.Command{Args: slices.Concat([]string{cli.s.ConsulVIP}, args, []string{"-prefix=" + cli.s.Name})}
}

// Run runs a command of consul-vip about the scene on a host. A crash ends the test, so no wait for a condition can hide it.
func (cli CLI) Run(h *lab.Host, args ...string) Result {
	cli.s.T.Helper()
	out, err := h.Run(cli.s.T.Context(), cli.command(args))
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		r := Result{exit.ExitCode(), string(out), err.Error()}
		cli.s.False(r.crashed(), r.Stderr)
		return r
	}
	cli.s.NoError(err)
	return Result{Stdout: string(out)}
}

// Succeed runs a command that must succeed and returns what it printed.
func (cli CLI) Succeed(h *lab.Host, args ...string) string {
	cli.s.T.Helper()
	out, err := cli.RunPastStalls(h, cli.command(args))
	cli.s.NoError(err)
	cli.s.T.Logf("%q: %s", args, out)
	return string(out)
}

// Fail runs a command that must fail and returns how it ended.
func (cli CLI) Fail(h *lab.Host, args ...string) Result {
	cli.s.T.Helper()
	r := cli.Run(h, args...)
	cli.s.Equal(1, r.Code, "exit code of %q: %s", args, r.Stdout)
	cli.s.T.Logf("%q: %s", args, r.Stderr)
	return r
}

// Row is an address as "consul-vip status -json" prints it.
type Row map[string]any

// Text returns a field, "" if it is null or missing.
func (r Row) Text(field string) string {
	text, _ := r[field].(string)
	return text
}

// Status returns the row that "consul-vip status" prints for the address. It repeats the command only while Consul does not answer.
func (cli CLI) Status(h *lab.Host) Row {
	cli.s.T.Helper()
	var got Result
	cli.s.Await(Expect("Consul to answer status on "+h.Name, func() error {
		got = cli.Run(h, "status", "-json")
		if got.blamesConsul() {
			return errors.New(got.Stderr)
		}
		return nil
	}))
	r, err := cli.rowIn(got)
	cli.s.NoError(err, "status on %s", h.Name)
	return r
}

// StatusRow is Status without repetition, for conditions.
func (cli CLI) StatusRow(h *lab.Host) (Row, error) { return cli.rowIn(cli.Run(h, "status", "-json")) }

// rowIn finds the address in the output of status. It ignores the exit code, which is 1 if an address has no owner.
func (cli CLI) rowIn(got Result) (Row, error) {
	var rows []Row
	if err := json.Unmarshal([]byte(got.Stdout), &rows); err != nil {
		return nil, fmt.Errorf("%w: %s", err, got.Stderr)
	}
	for _, r := range rows {
		if r.Text("vip") == cli.s.VIP.String() {
			return r, nil
		}
	}
	return nil, fmt.Errorf("no row for %s: %s", cli.s.VIP, got.Stdout)
}

// StatusIs is met when "consul-vip status" shows the address in this state.
func (cli CLI) StatusIs(h *lab.Host, state string) Condition {
	return Expect(fmt.Sprintf("status to show %s as %s", cli.s.VIP, state), func() error {
		r, err := cli.StatusRow(h)
		if err == nil && r.Text("state") != state {
			err = fmt.Errorf("%v", r)
		}
		return err
	})
}

// StatusSays is met when the output of "consul-vip status" has each text.
func (cli CLI) StatusSays(h *lab.Host, texts ...string) Condition {
	return Expect(fmt.Sprintf("status to say %q", texts), func() error {
		out := cli.Run(h, "status").Stdout
		for _, text := range texts {
			if !strings.Contains(out, text) {
				return errors.New(out)
			}
		}
		return nil
	})
}

// NoteSays is met when the note of status contains a text.
func (cli CLI) NoteSays(h *lab.Host, text string) Condition {
	return Expect(fmt.Sprintf("status to say %q", text), func() error {
		r, err := cli.StatusRow(h)
		if err == nil && !strings.Contains(r.Text("note"), text) {
			err = fmt.Errorf("%q", r.Text("note"))
		}
		return err
	})
}

// LocalStatus is what "consul-vip status -local -json" prints, as far as the tests read it.
type LocalStatus struct {
	Node   string `json:"node"`
	Consul struct {
		Answers bool   `json:"answers"`
		Error   string `json:"error"`
		Session string `json:"session"`
	} `json:"consul"`
	Addresses []struct {
		VIP          string `json:"vip"`
		State        string `json:"state"`
		Owner        string `json:"owner"`
		HoldLeft     *int64 `json:"hold_left_ms"`
		LifetimeLeft *int64 `json:"lifetime_left_ms"`
		Fitness      string `json:"fitness"`
	} `json:"addresses"`
	Checks []struct {
		Name string `json:"name"`
		Fit  bool   `json:"fit"`
	} `json:"checks"`
	HostChecks []struct {
		Node  string `json:"node"`
		State string `json:"state"`
	} `json:"host_checks"`
	Transitions []struct {
		To string `json:"to"`
	} `json:"transitions"`
}

// SocketOf is the path of the socket of a host's instance.
func (cli CLI) SocketOf(h *lab.Host) string { return filepath.Join(h.Dir, cli.s.Name+".sock") }

// Local asks the instance of a host for its status, which must answer.
func (cli CLI) Local(h *lab.Host) (status LocalStatus) {
	cli.s.T.Helper()
	r := cli.Run(h, "status", "-local", "-json", "-socket="+cli.SocketOf(h))
	cli.s.Zero(r.Code, r.Stderr)
	cli.s.NoError(json.Unmarshal([]byte(r.Stdout), &status))
	cli.s.Len(status.Addresses, len(cli.s.VIPs))
	return status
}
