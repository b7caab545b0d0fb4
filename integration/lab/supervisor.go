package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/latest"
)

// The settings of examples/consul-vip.service. TestSupervisorIsTheUnit compares them.
const (
	// RestartDelay is the time between the end of a process and the start of the next one.
	RestartDelay = time.Second
	// unitStopTimeout is how long a process may take to stop before it is killed.
	unitStopTimeout = 10 * time.Second
	// unitFinalCode is the exit code after which no process starts: the configuration is invalid.
	unitFinalCode = 3
)

// ErrNoProcess says that a supervisor had no running process to act on.
var ErrNoProcess = errors.New("no process runs")

// Supervisor keeps a program running on a host, as systemd does with the shipped unit. The
// watchdog is that of the [Command]. All methods are safe for concurrent use.
type Supervisor struct {
	Host    *Host
	Command Command

	events      SupervisorEvents
	cancel      context.CancelFunc // ends run
	supervising sync.WaitGroup
	err         error // of run, once supervising is done

	state latest.Latest[supervised] // set only while mu is locked

	mu       sync.Mutex    // guards all following fields
	all      []*Process    // in the order of their starts
	actions  Actions       // on the newest process
	delay    time.Duration // between its end and the next start
	freezes  int           // under way
	inertEnd time.Time     // when a process last ended or thawed
}

// supervised is what runs on the host.
type supervised struct {
	process *Process // nil between two processes
	halted  bool     // no process starts
}

// SupervisorEvents are called one at a time, in the order of the events. Each may be nil.
type SupervisorEvents struct {
	Started func(*Process)
	Ended   func(Exit)
}

// Actions are what was done to a process through its supervisor.
type Actions struct {
	Signalled time.Time // when it was first told to stop
	Signal    os.Signal // that told it so
	Killed    bool
	Thawed    time.Time // when its last freeze ended
}

// Exit is the end of a supervised process.
type Exit struct {
	Actions
	Process *Process
	At      time.Time
	Code    int   // -1 if a signal killed it
	Stuck   error // the watchdog has aborted it
}

// Supervise starts a program, and a goroutine that starts it again whenever it ends. Retire or
// Stop joins the goroutine.
func (h *Host) Supervise(c Command, events SupervisorEvents) (*Supervisor, error) {
	s := &Supervisor{Host: h, Command: c, events: events}
	p, err := s.start()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	s.cancel = cancel
	s.supervising.Go(func() { s.err = s.run(ctx, p) })
	return s, nil
}

// run replaces p and its successors until ctx ends.
func (s *Supervisor) run(ctx context.Context, p *Process) (err error) {
	for {
		select {
		case <-p.Ended():
		case <-ctx.Done():
		}
		if p.Running() {
			return nil
		}
		code, delay := s.ended(p)
		if code == unitFinalCode {
			s.update(func(now *supervised) { now.halted = true })
		}
		if Sleep(ctx, delay) != nil {
			return nil
		}
		for p = nil; p == nil; {
			if s.await(ctx, func(now supervised) bool { return !now.halted }) != nil || ctx.Err() != nil {
				return nil
			}
			p, err = s.start()
			if err != nil {
				return err
			}
		}
	}
}

// start starts a process. It returns nil if the supervisor is halted.
func (s *Supervisor) start() (p *Process, err error) {
	s.update(func(now *supervised) {
		if now.halted {
			return
		}
		p, err = s.Host.Start(s.Command)
		if err == nil {
			now.process, s.all, s.actions, s.delay = p, append(s.all, p), Actions{}, RestartDelay
		}
	})
	if p != nil && s.events.Started != nil {
		s.events.Started(p)
	}
	return p, err
}

// ended reports the end of a process, and returns how long to wait before the next start.
func (s *Supervisor) ended(p *Process) (code int, delay time.Duration) {
	exit := Exit{Process: p, At: time.Now(), Stuck: p.Stuck()}
	exit.Code, _ = p.Wait(context.Background()) // it has ended
	s.mu.Lock()
	exit.Actions, delay, s.inertEnd = s.actions, s.delay, exit.At
	s.mu.Unlock()
	if s.events.Ended != nil {
		s.events.Ended(exit)
	}
	s.update(func(now *supervised) { now.process = nil })
	return exit.Code, delay
}

// update changes what runs, and other fields together with it.
func (s *Supervisor) update(change func(*supervised)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now, _ := s.state.Get()
	change(&now)
	s.state.Set(now)
}

// await waits until cond holds. The error is ctx's cause.
func (s *Supervisor) await(ctx context.Context, cond func(supervised) bool) error {
	for {
		now, changed := s.state.Get()
		if cond(now) {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// Running returns the running process, or nil.
func (s *Supervisor) Running() *Process {
	if now, _ := s.state.Get(); now.process != nil && now.process.Running() {
		return now.process
	}
	return nil
}

// Newest returns the process that was started last. It may have ended.
func (s *Supervisor) Newest() *Process {
	all := s.Processes()
	return all[len(all)-1]
}

// Processes returns all processes in the order of their starts.
func (s *Supervisor) Processes() []*Process {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.all
}

// InertSince reports whether no process ran at some time since then, or the process was frozen.
func (s *Supervisor) InertSince(then time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.Running() == nil || s.freezes > 0 || s.inertEnd.After(then)
}

// signal sends a signal to the running process, after record has noted it with s.mu locked.
func (s *Supervisor) signal(sig os.Signal, record func()) (*Process, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.Running()
	if p == nil {
		return nil, ErrNoProcess
	}
	record()
	_ = p.Signal(sig) // it may have ended just now
	return p, nil
}

// end sends a signal that ends the running process. The next one starts after a delay.
func (s *Supervisor) end(sig os.Signal, delay time.Duration) (*Process, error) {
	return s.signal(sig, func() {
		s.delay = delay
		if sig == syscall.SIGKILL {
			s.actions.Killed = true
		} else if s.actions.Signalled.IsZero() {
			s.actions.Signalled, s.actions.Signal = time.Now(), sig
		}
	})
}

// Restart ends the process with a signal, and starts the next one a delay after its end. It
// returns when that one runs, or the supervisor is halted. The error may be [ErrNoProcess].
func (s *Supervisor) Restart(ctx context.Context, sig os.Signal, delay time.Duration) error {
	old, err := s.end(sig, delay)
	if err != nil {
		return err
	}
	return s.await(ctx, func(now supervised) bool { return now.halted || now.process != nil && now.process != old })
}

// Freeze stops the process without ending it, for a time. The error is [ErrNoProcess].
func (s *Supervisor) Freeze(ctx context.Context, d time.Duration) error {
	p, err := s.signal(syscall.SIGSTOP, func() { s.freezes++ })
	if err != nil {
		return err
	}
	_ = Sleep(ctx, d)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.freezes--
	s.inertEnd = time.Now()
	if s.Running() == p {
		s.actions.Thawed = s.inertEnd
	}
	_ = p.Signal(syscall.SIGCONT) // it may have been killed in the meantime
	return nil
}

// Halt kills the process, as a power loss does. No other one starts until Resume.
func (s *Supervisor) Halt() error {
	s.update(func(now *supervised) { now.halted = true })
	if p, _ := s.end(syscall.SIGKILL, 0); p != nil {
		return p.Kill()
	}
	return nil
}

// Resume undoes Halt.
func (s *Supervisor) Resume() { s.update(func(now *supervised) { now.halted = false }) }

// Retire ends the supervision and leaves the process running. The error says that a process
// could not be started, or that the watchdog has aborted one. It may be called again.
func (s *Supervisor) Retire() error {
	s.cancel()
	s.supervising.Wait()
	errs := []error{s.err}
	for _, p := range s.Processes() {
		errs = append(errs, p.Stuck())
	}
	return errors.Join(errs...)
}

// Stop stops the process as "systemctl stop" does, and retires. It is an error if the process
// has to be killed.
func (s *Supervisor) Stop() (err error) {
	s.update(func(now *supervised) { now.halted = true })
	if p, _ := s.end(syscall.SIGTERM, 0); p != nil {
		_ = p.Signal(syscall.SIGCONT) // as systemd does, for a frozen process
		ctx, cancel := context.WithTimeoutCause(context.Background(), unitStopTimeout, fmt.Errorf("%v after SIGTERM", unitStopTimeout))
		defer cancel()
		_, err = p.Wait(ctx)
		err = errors.Join(err, p.Kill())
	}
	return errors.Join(err, s.Retire())
}
