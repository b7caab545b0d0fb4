package doctor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/consul-vip/consul-vip/internal/report/drift"
	"github.com/consul-vip/consul-vip/internal/report/status"
	"github.com/consul-vip/consul-vip/internal/system/health"
	"github.com/consul-vip/consul-vip/lease/consul"
)

// checksAtOnce keeps many checks from slowing each other down beyond their timeouts.
const checksAtOnce = 4

// readResults finds the result of each required check. The running agent's goes first, because a check may behave
// differently for its user and in its sandbox. client may be nil.
func (f *Facts) readResults(ctx context.Context, client *consul.Client) {
	required, own := f.Config.Required(), drift.Private(f.Config)
	f.Results = make([]Result, len(required))
	var running errgroup.Group
	running.SetLimit(checksAtOnce)
	for i, c := range required {
		r := &f.Results[i]
		told, known := f.agentsResult(c.Name, own)
		r.Name = c.Name
		switch {
		case f.Task == nil && c.Command != nil && findProgram(c.Command) != nil:
			r.Reason = "its program cannot be run"
		case known:
			r.State = health.State{Known: true, Fit: told.Fit, Reason: told.Reason}
		case f.Task != nil: // this process has neither its directory nor its mounts
			r.Reason = "the job's agent has not reported one"
		case c.Service != "" && client == nil:
			r.Reason = "Consul cannot be asked"
		default:
			running.Go(func() error {
				r.State = health.Once(ctx, c, client)
				return nil
			})
		}
	}
	_ = running.Wait() // none fails
}

// agentsResult returns the running agent's result of a check, unless that agent has another definition of it.
func (f *Facts) agentsResult(name string, own drift.Settings) (_ status.Check, known bool) {
	key := drift.CheckKey(name)
	if f.Agent == nil || f.Agent.Settings[key] != own[key] {
		return status.Check{}, false
	}
	at := slices.IndexFunc(f.Agent.Checks, func(c status.Check) bool { return c.Name == name && c.Known })
	if at < 0 {
		return status.Check{}, false
	}
	return f.Agent.Checks[at], true
}

// interpreter matches the programs whose first argument is usually a script.
var interpreter = regexp.MustCompile(`^(?:(?:ba|da)?sh|perl|python[0-9.]*|ruby)$`)

// findProgram returns why a command cannot start, or nil. It runs nothing.
func findProgram(args []string) error {
	if strings.Contains(args[0], "/") && !path.IsAbs(args[0]) {
		return nil // it depends on the agent's working directory
	}
	program, err := lookPath(args[0])
	if err != nil {
		return err
	}
	if len(args) > 1 && interpreter.MatchString(path.Base(program)) && path.IsAbs(args[1]) {
		if _, err := os.Stat(args[1]); errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%s does not exist", args[1])
		}
	}
	beginning := readBeginning(program)
	line, _, _ := strings.Cut(beginning, "\n")
	line, script := strings.CutPrefix(line, "#!")
	words := strings.Fields(line)
	switch {
	case beginning == "" || strings.Contains(beginning, "\x00"): // unreadable for this user, or a binary
		return nil
	case !script || len(words) == 0:
		return fmt.Errorf("%s has no #! line", program)
	case strings.HasSuffix(line, "\r"):
		return fmt.Errorf("the lines of %s end with CRLF", program)
	}
	runs := words[0]
	if path.Base(runs) == "env" && len(words) == 2 && !strings.HasPrefix(words[1], "-") {
		runs = words[1]
	}
	if _, err := lookPath(runs); err != nil {
		return fmt.Errorf("%s needs an interpreter, but %w", program, err)
	}
	return nil
}

// lookPath is [exec.LookPath] with clearer errors. It accepts a program that only other users may run, because the agent may
// run as one of them.
func lookPath(name string) (string, error) {
	program, err := exec.LookPath(name)
	info, unseen := os.Stat(name)
	switch {
	case err == nil:
		return program, nil
	case !strings.Contains(name, "/"):
		return "", fmt.Errorf("%s is not in PATH", name)
	case errors.Is(unseen, fs.ErrPermission), unseen == nil && !info.IsDir() && info.Mode()&0o111 != 0:
		return name, nil
	case unseen != nil:
		return "", fmt.Errorf("%s does not exist", name)
	}
	return "", fmt.Errorf("%s is not executable", name)
}
