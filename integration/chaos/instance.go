package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// instance is consul-vip under its supervisor on one host. Its methods are safe for
// concurrent use.
type instance struct{ *lab.Supervisor }

// supervise starts the instance of a node, and checks each of its exits.
func (l *chaosLab) supervise(n *node, violated reportViolation) (err error) {
	source := n.Name + " process"
	n.instance.Supervisor, err = n.Supervise(n.command, lab.SupervisorEvents{
		Started: func(p *lab.Process) { l.journal.note(source, "%d started", p.PID()) },
		Ended: func(e lab.Exit) {
			pid, output, reason := e.Process.PID(), e.Process.String(), loggedReason(e.Process.Entries())
			l.journal.note(source, "%d exited with %d: %s", pid, e.Code, reason)
			problems := checkExit(e, output)
			if err := n.saved.between(); err != nil {
				problems = append(problems, err.Error())
			}
			if e.Code == exitConflict {
				problems = append(problems, l.foreign.exited(output)...)
			}
			for _, problem := range problems {
				violated("exit", "process %d on %s exited with %d: %s: %s", pid, n.Name, e.Code, problem, reason)
			}
		},
	})
	if err == nil {
		l.instances = append(l.instances, n.instance)
	}
	return err
}

// handlesSignals reports whether a process has installed its signal handlers:
// consul-vip does that before it logs its first line.
func handlesSignals(p *lab.Process) bool { return strings.Contains(p.String(), "\n") }

// awaitHandlers waits until the running process, if there is one, handles signals.
// Without a handler, the kernel ends it.
func (i instance) awaitHandlers(ctx context.Context) error {
	return lab.Await(ctx, func() error {
		if p := i.Running(); p != nil && !handlesSignals(p) {
			return fmt.Errorf("process %d on %s does not handle signals yet", p.PID(), i.Host.Name)
		}
		return nil
	})
}

// restart stops or kills the process, and waits until another one runs. That one starts
// after a delay.
func (i instance) restart(ctx context.Context, sig os.Signal, delay time.Duration) error {
	if sig != syscall.SIGKILL {
		if err := i.awaitHandlers(ctx); err != nil {
			return err
		}
	}
	return i.Restart(ctx, sig, delay)
}

// stop stops the process for good and returns when it has ended.
func (i instance) stop(ctx context.Context) error {
	return errors.Join(i.awaitHandlers(ctx), i.Stop())
}

// notify sends the process a signal that does not end it if the process handles it.
func (i instance) notify(sig syscall.Signal) error {
	if p := i.Running(); p == nil || !handlesSignals(p) || p.Signal(sig) != nil {
		return errNoTarget
	}
	return nil
}

// withoutDescriptors lets the process open no file and no socket for a time.
func (i instance) withoutDescriptors(ctx context.Context, d time.Duration) error {
	p := i.Running()
	if p == nil {
		return errNoTarget
	}
	var usual unix.Rlimit
	if err := unix.Prlimit(p.PID(), unix.RLIMIT_NOFILE, nil, &usual); err != nil {
		return fmt.Errorf("%w: %w", errNoTarget, err) // it has ended in the meantime
	}
	none := unix.Rlimit{Cur: 0, Max: usual.Max}
	first := unix.Prlimit(p.PID(), unix.RLIMIT_NOFILE, &none, nil)
	_ = lab.Sleep(ctx, d)
	second := unix.Prlimit(p.PID(), unix.RLIMIT_NOFILE, &usual, nil)
	if err := errors.Join(first, second); err != nil {
		return fmt.Errorf("%w: %w", errNoTarget, err)
	}
	return nil
}
