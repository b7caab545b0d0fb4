package platform

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// lookAround is a hook that fails, so that the log has what it sees: its user, its groups, whether it is in /, the job's
// token, and what it can do in the task's directory by relative names.
const lookAround = `hook %q {
  on      = ["acquired", "released"]
  command = [%s"sh", "-c", <<EOT
echo saw $(id -un) $(id -Gn) $(test . -ef / && echo in-root) $CONSUL_HTTP_TOKEN $(ls -d local secrets 2>/dev/null) end
exit 1
EOT
  ]
  %s
}
`

// TestNomadScriptsOfOtherUsers runs the printed job with a script for each way to leave root.
func TestNomadScriptsOfOtherUsers(t *testing.T) {
	t.Parallel()
	s := ownJob(t, lab.ClusterConfig{Hosts: 1})
	h := s.Servers[0]
	s.config += fmt.Sprintf(lookAround, "key", "", `user = "nobody"`) +
		fmt.Sprintf(lookAround, "runuser", `"runuser", "-u", "nobody", "--", `, "") +
		fmt.Sprintf(lookAround, "itself", `"setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups", `, "")
	s.env["CONSUL_HTTP_TOKEN"] = "the-token"
	s.env["PATH"] = "/usr/sbin:/usr/bin:/sbin:/bin"
	s.rollsOut()
	s.ready()
	id := s.allocation(h).ID
	for hook, saw := range map[string]string{"key": "in-root", "runuser": "in-root", "itself": "the-token"} {
		s.Await(scene.Expect("the output of the hook "+hook, func() error {
			log := s.operate("alloc", "logs", "-stderr", id)
			for line := range strings.Lines(log) {
				if strings.Contains(line, `"hook":"`+hook+`"`) && strings.Contains(line, "saw nobody nogroup "+saw+" end") {
					return nil
				}
			}
			return fmt.Errorf("the log has:\n%s", log)
		}))
	}

	// An upgrade in place can find the allocation closed, and the task's directory as Nomad has made it.
	const nobody = 65534
	task := filepath.Join(allocations(h), id, job)
	s.NoError(os.Chown(task, nobody, nobody))
	s.NoError(os.Chmod(task, 0o777))
	s.restartAllocation(h)
	s.Await(scene.Expect("the task's directory to be closed", func() error {
		out, err := h.Run(t.Context(), lab.Command{Args: []string{"stat", "-c", "%U %a", task}})
		if got := strings.TrimSpace(string(out)); err == nil && got != "root 700" {
			err = fmt.Errorf("it is %s", got)
		}
		return err
	}))
}
