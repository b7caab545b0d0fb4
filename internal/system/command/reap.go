package command

import (
	"errors"
	"os"
	"os/exec"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"
)

// programs are the children whose results [Run] waits for. All other children are orphans.
type programs struct {
	starting sync.RWMutex // locked for reading while a child exists that pids may lack
	pids     sync.Map
}

var running programs

func (p *programs) start(cmd *exec.Cmd) error {
	p.starting.RLock()
	defer p.starting.RUnlock()
	err := cmd.Start()
	if err == nil {
		p.pids.Store(cmd.Process.Pid, nil)
	}
	return err
}

func (p *programs) wait(cmd *exec.Cmd) error {
	defer p.pids.Delete(cmd.Process.Pid)
	return cmd.Wait()
}

// reapOrphans names each process that it waits for, because a wait for any child could take a program's result.
func (p *programs) reapOrphans() {
	p.starting.Lock()
	defer p.starting.Unlock()
	for _, pid := range processes() {
		if _, awaited := p.pids.Load(pid); !awaited {
			reaped(pid, unix.WNOHANG)
		}
	}
}

// reap waits for what a program leaves behind, if this process is the first of a container: nobody else
// would. First come the killed children of its group. Others have left the group, as those of busybox's
// timeout(1) do; one that ends later is found after a later program.
func reap(group int) {
	for reaped(-group, 0) {
	}
	if os.Getpid() == 1 {
		running.reapOrphans()
	}
}

// reaped waits for a child, and reports whether there may be another one.
func reaped(pid, options int) bool {
	child, err := unix.Wait4(pid, nil, options, nil)
	return child > 0 || errors.Is(err, unix.EINTR)
}

// processes returns the IDs of all processes that this one can see.
func processes() (pids []int) {
	entries, _ := os.ReadDir("/proc")
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}
