package scene

import (
	"encoding/json"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// Finding is an element of "consul-vip doctor -json".
type Finding struct{ Check, Status, Found, Cost, Fix, Where string }

// Doctor runs the command on a host with the scene's configuration, and returns its findings.
func (cli CLI) Doctor(h *lab.Host, args ...string) []Finding {
	cli.s.T.Helper()
	return cli.Findings(h, lab.Command{Args: append([]string{cli.s.ConsulVIP, "doctor", "-json", "-config=" + filepath.Join(h.Dir, cli.s.Name+".hcl")}, args...)})
}

// Findings runs doctor, and checks that its exit code says whether it has found a problem.
func (cli CLI) Findings(h *lab.Host, c lab.Command) (all []Finding) {
	cli.s.T.Helper()
	out, err := cli.RunPastStalls(h, c)
	cli.s.NoError(json.Unmarshal(out, &all), "%s: %v", out, err)
	if len(WithStatus(all, "problem")) == 0 {
		cli.s.NoError(err)
		return all
	}
	var exit *exec.ExitError
	cli.s.ErrorAs(err, &exit)
	cli.s.Equal(1, exit.ExitCode())
	return all
}

// WithStatus returns the findings that have a status.
func WithStatus(all []Finding, status string) []Finding {
	return slices.DeleteFunc(slices.Clone(all), func(f Finding) bool { return f.Status != status })
}

// Found returns the first finding of a check, which must have this status.
func (cli CLI) Found(all []Finding, check, status string) Finding {
	cli.s.T.Helper()
	i := slices.IndexFunc(all, func(f Finding) bool { return f.Check == check })
	cli.s.NotEqual(-1, i, "a finding of %s in %v", check, all)
	cli.s.Equal(status, all[i].Status, "%v", all[i])
	return all[i]
}
