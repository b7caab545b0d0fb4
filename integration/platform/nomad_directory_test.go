package platform

// Who may enter the directory of an agent's allocation.

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// userTask is a task that runs as another user, with more lines for its block. It fails unless it can read its own file.
const userTask = `task "web" {
	%s
	driver = "raw_exec"
	user   = "nobody"
	config {
		command = "sh"
		args    = ["-c", "cat ${NOMAD_TASK_DIR}/page && exec sleep 1h"]
	}
	template {
		destination = "local/page"
		data        = "Hello"
	}
}
`

// TestNomadAllocationIsClosed runs the agent on clients whose data_dir is open, as Nomad's packages leave it.
func TestNomadAllocationIsClosed(t *testing.T) {
	t.Parallel()
	s := ownJob(t, lab.ClusterConfig{})
	h := s.Servers[0]
	s.NoError(os.Chmod(filepath.Dir(h.Dir), openToAll)) // the lab's own directory
	for _, client := range s.Servers {
		s.NoError(os.Chmod(filepath.Dir(allocations(client)), openToAll))
	}
	s.flags = []string{"-max-parallel=3"}
	printed := func() string {
		s.revise()
		return s.printed()
	}
	run := func(text string) { s.rollsOutBy("job", "run", "-detach", s.written("printed.nomad.hcl", text)) }

	s.each("a job that does not ask", func(*testing.T) {
		run(strings.Replace(printed(), `, CLOSE_ALLOC_DIR = "true"`, "", 1))
		s.allocationIs(h, openToAll)
	})
	tries(s.Scene, "an update to the printed job", func() {
		s.tasks().stays(s.ready(), func() { run(printed()) })
		s.allocationIs(h, onlyForRoot)
	})
	tries(s.Scene, "exec, logs and a restart", func() {
		owner := s.ready()
		s.tasks().stays(owner, func() {
			id := s.allocation(owner).ID
			s.Contains(s.operate("alloc", "exec", "-i=false", id, "sh", "-c", "cat $NOMAD_TASK_DIR/consul-vip.hcl"), "http {")
			s.Contains(s.operate("alloc", "logs", "-stderr", id), taskStarted)
			s.restartAllocation(owner)
		})
		s.allocationIs(owner, onlyForRoot)
	})
	s.each("doctor", func(*testing.T) {
		config := filepath.Join(allocations(h), s.allocation(h).ID, job, "local", "consul-vip.hcl")
		doctor := lab.Command{Args: []string{s.ConsulVIP, "doctor", "-json", "-config=" + config}, Env: []string{
			"NOMAD_ADDR_http=127.0.0.1:1", "CONSUL_VIP_VIPS=" + s.VIP.String(), "CONSUL_VIP_CONSUL_PREFIX=" + s.Name,
		}}
		s.Equal("chmod 700 "+filepath.Dir(allocations(h)), s.CLI.Found(s.CLI.Findings(h, doctor), "file-modes", "warning").Fix)
	})

	onH := fmt.Sprintf("constraint {\nattribute = \"${node.unique.name}\"\nvalue = %q\n}\n", h.Name)
	s.each("another job's task with a user", func(*testing.T) {
		s.operate("job", "run", "-detach", s.written("web.nomad.hcl", "job \"web\" {\n"+onH+fmt.Sprintf(userTask, "")+"}"))
		s.Await(s.userTaskRuns("web", "web", h))
	})
	for name, lifecycle := range map[string]string{"beside the agent": "", "after the agent": "lifecycle {\nhook = \"poststart\"\nsidecar = true\n}"} {
		s.each("a task with a user "+name, func(*testing.T) {
			run(strings.Replace(printed(), `task "consul-vip" {`, fmt.Sprintf(userTask, lifecycle)+`task "consul-vip" {`, 1))
			s.Await(s.userTaskRuns(job, agents, h))
			s.allocationIs(h, openToAll)
		})
	}
	s.each("a restart of Nomad", func(*testing.T) { // last, because the lab's Nomad cannot replace an allocation afterwards
		run(printed())
		client := s.Servers[1]
		s.NoError(s.nomad.Restart(client))
		s.AwaitWithin(2*scene.Soon, s.nomadStarted(2, client))
		s.Pass(scene.Calm)
		s.allocationIs(client, onlyForRoot)
	})
}

// The modes of an allocation's directory.
const (
	openToAll   fs.FileMode = 0o755
	onlyForRoot fs.FileMode = 0o700
)

// allocations returns the directory of a host's allocations.
func allocations(h *lab.Host) string { return filepath.Join(h.Dir, "nomad", "alloc") }

// allocationIs requires the mode of the agent's allocation on a host, and that an unprivileged user can open the agent's
// configuration only if that mode allows it. The user begins below Nomad's data_dir, whose own mode so does not matter.
func (s *jobScene) allocationIs(h *lab.Host, mode fs.FileMode) {
	s.T.Helper()
	id := s.allocation(h).ID
	info, err := os.Stat(filepath.Join(allocations(h), id))
	s.NoError(err)
	s.Equal(mode.String(), info.Mode().Perm().String(), "the mode of the allocation on %s", h.Name)
	_, err = h.Run(s.T.Context(), lab.Command{Env: []string{"LC_ALL=C"}, Args: []string{
		"env", "-C", allocations(h), "setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "cat", filepath.Join(id, job, "local", "consul-vip.hcl"),
	}})
	if mode == openToAll {
		s.NoError(err)
	} else {
		s.ErrorContains(err, "consul-vip.hcl: Permission denied")
	}
}

// userTaskRuns is met when userTask has read its file in a group on a host, at its first try.
func (s *jobScene) userTaskRuns(job, group string, h *lab.Host) scene.Condition {
	return scene.Expect("the task with a user to read its file", func() error {
		a, err := s.nomad.Allocation(job, group, h)
		if err != nil {
			return err
		}
		s.Zero(a.TaskStates["web"].Restarts, "restarts: %+v", a.TaskStates["web"].Events)
		if out, _ := os.ReadFile(filepath.Join(allocations(h), a.ID, "alloc", "logs", "web.stdout.0")); string(out) != "Hello" {
			return fmt.Errorf("it printed %q: %+v", out, a.TaskStates["web"])
		}
		return a.Running()
	})
}
