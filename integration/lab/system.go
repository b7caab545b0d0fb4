package lab

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// System is a systemd that runs on a host. It has the files of this machine, below an overlay
// that takes all changes and is gone at its end. It lacks those of the machine's own Consul and Nomad.
type System struct {
	*Process // unshare(1)
	host     *Host
	group    string   // of its processes
	parents  []string // the control groups below which it has that group
	hidden   []string // the files and directories of the machine that it lacks
}

// cgroupTops are where control groups for systemd can be: that of version 2, or those of a machine
// with both versions.
var cgroupTops = []string{cgroupRoot, cgroupRoot + "/systemd", cgroupRoot + "/unified"}

// bootScript starts systemd in a control group of its own: two of them would share the default
// one. $1 is the name of the group and $2 the directory for the files. The rest are arguments of nspawn.
// PARENTS and HIDDEN have a path on each line. In an overlay, the device 0,0 marks a file as deleted.
const bootScript = `set -e
group=$1 dir=$2 IFS='
'
shift 2
for parent in $PARENTS; do
	[ -e "$parent/cgroup.procs" ] || continue
	mkdir -p "$parent/$group"
	if [ -e "$parent/cpuset.effective_cpus" ]; then # a new cpuset of version 1 is empty
		cp "$parent/cpuset.cpus" "$parent/cpuset.mems" "$parent/$group"
	fi
	echo $$ > "$parent/$group/cgroup.procs"
done
umask 022
mkdir -p "$dir"
mount -t tmpfs none "$dir"
cd "$dir"
mkdir changes work root
for file in $HIDDEN; do
	mkdir -p "changes${file%/*}"
	mknod "changes$file" c 0 0
done
mount -t overlay -o lowerdir=/,upperdir=changes,workdir=work overlay root
exec systemd-nspawn --boot --quiet --directory="$dir/root" --machine="$group" --register=no --keep-unit \
	--console=pipe --network-namespace-path=/proc/self/ns/net --capability=CAP_NET_ADMIN,CAP_NET_RAW \
	"$@" -- --unit=lab.target`

// bootTarget starts only these units, and no service that this machine has enabled.
const bootTarget = "[Unit]\nRequires=basic.target\nAfter=basic.target\nWants=%s\n"

// Boot boots systemd on the host, with these units enabled. It sees the given files and
// directories, by their paths there, and can change only those whose path ends with a slash. It needs the
// machine's own root.
func (h *Host) Boot(ctx context.Context, files map[string]string, enabled ...string) (*System, error) {
	s := h.newSystem()
	if err := s.boot(ctx, files, enabled); err != nil {
		return nil, err
	}
	return s, nil
}

func (h *Host) newSystem() *System {
	return &System{host: h, group: newGroupName(), parents: slices.Clone(cgroupTops), hidden: installed("/")}
}

// boot starts the system, and waits until it can run services.
func (s *System) boot(ctx context.Context, files map[string]string, enabled []string) error {
	h := s.host
	target, err := h.WriteFile(s.group+".target", fmt.Appendf(nil, bootTarget, strings.Join(enabled, " ")))
	if err != nil {
		return err
	}
	// In a process namespace of their own, no process outlives the first one.
	args := []string{"unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
		"sh", "-c", bootScript, "sh", s.group, filepath.Join(h.Dir, s.group),
		"--bind-ro=" + target + ":/etc/systemd/system/lab.target"}
	for there, here := range files {
		option := "--bind-ro="
		if strings.HasSuffix(there, "/") {
			option = "--bind="
		}
		args = append(args, option+here+":"+there)
	}
	env := []string{"PARENTS=" + strings.Join(s.parents, "\n"), "HIDDEN=" + strings.Join(s.hidden, "\n")}
	s.Process, err = h.Start(Command{Args: args, Env: env})
	if err != nil {
		return err
	}
	err = awaitEvery(ctx, startInterval, func() error {
		if !s.Running() {
			return nil
		}
		_, err := s.Run(ctx, "systemctl", "is-active", "basic.target")
		return err
	})
	if err == nil && !s.Running() {
		err = errors.New("it has ended")
	}
	if err != nil {
		return errors.Join(fmt.Errorf("systemd on %s: %w: %s", h.Name, err, s.Process), s.Close())
	}
	return nil
}

// Run runs a program in the system to its end and returns what it has written. The error is
// that of [Host.Run].
func (s *System) Run(ctx context.Context, args ...string) (string, error) {
	nspawn, err := childOf(strconv.Itoa(s.PID()))
	if err != nil {
		return "", err
	}
	systemd, err := childOf(nspawn)
	if err != nil {
		return "", err
	}
	return s.host.runBeside(ctx, systemd, Command{Args: args})
}

// runBeside runs a program to its end in the namespaces of a process.
func (h *Host) runBeside(ctx context.Context, pid string, c Command) (string, error) {
	c.Args = append([]string{"nsenter", "--target", pid, "--all", "--"}, c.Args...)
	out, err := h.Run(ctx, c)
	return string(out), err
}

// childOf returns the only child of a process.
func childOf(pid string) (child string, err error) {
	children, err := os.ReadFile(filepath.Join("/proc", pid, "task", pid, "children"))
	if err != nil {
		return "", err
	}
	found := strings.Fields(string(children))
	if len(found) != 1 {
		return "", fmt.Errorf("process %s has the children %v, not one", pid, found)
	}
	return found[0], nil
}

// Close kills the system as if the machine lost its power. Its addresses stay with the host.
func (s *System) Close() error {
	return errors.Join(s.Kill(), awaitNoCgroups(s.parents, s.group))
}

// awaitNoCgroups removes a control group of each of these hierarchies when its last process has left it.
func awaitNoCgroups(tops []string, group string) error {
	ctx, cancel := context.WithTimeout(context.Background(), goneWithin)
	defer cancel()
	var errs []error
	for _, top := range tops {
		errs = append(errs, Await(ctx, func() error { return removeCgroups(filepath.Join(top, group)) }))
	}
	return errors.Join(errs...)
}

// removeCgroups removes a control group, if it exists, and all groups in it.
func removeCgroups(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if e.IsDir() {
			err = errors.Join(err, removeCgroups(filepath.Join(dir, e.Name())))
		}
	}
	return errors.Join(err, os.Remove(dir))
}
