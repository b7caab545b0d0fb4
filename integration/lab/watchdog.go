package lab

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// WatchdogPeriod is WatchdogSec of the shipped unit, examples/consul-vip.service.
const WatchdogPeriod = 30 * time.Second

// watchdogs counts the watchdogs of this process, to name their sockets.
var watchdogs atomic.Int64

// watchdog does for one process what systemd does for a unit of Type=notify with WatchdogSec; see
// sd_notify(3). Between READY=1 and STOPPING=1 it aborts a process that sends no WATCHDOG=1 for a
// period. Unlike systemd, it spares a process that the lab itself has stopped.
type watchdog struct {
	conn   *net.UnixConn
	period time.Duration

	mu                      sync.Mutex // guards all following fields, and the deadline of conn
	ready, stopping, frozen bool
	fired                   bool
}

// newWatchdog listens on an abstract socket of the host, which a program reaches as any user and below any root.
func (h *Host) newWatchdog(period time.Duration) (*watchdog, error) {
	w := &watchdog{period: period}
	return w, h.ns.do(func() (err error) {
		w.conn, err = net.ListenUnixgram("unixgram", &net.UnixAddr{Name: fmt.Sprint("@watchdog-", watchdogs.Add(1))})
		return err
	})
}

// env is what tells a program of its watchdog.
func (w *watchdog) env() []string {
	return []string{"NOTIFY_SOCKET=" + w.conn.LocalAddr().String(), fmt.Sprint("WATCHDOG_USEC=", w.period.Microseconds())}
}

// watch reads the messages of a process until the socket is closed or the period has passed.
func (w *watchdog) watch(p *os.Process) {
	buf := make([]byte, 64<<10)
	for {
		n, err := w.conn.Read(buf)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			w.update(func() { w.fired = true })
			_ = p.Signal(syscall.SIGABRT) // a Go program prints its goroutines; it may have ended just now
		}
		if err != nil {
			return
		}
		for line := range strings.SplitSeq(string(buf[:n]), "\n") {
			switch line {
			case "READY=1":
				w.update(func() { w.ready = true })
			case "STOPPING=1":
				w.update(func() { w.stopping = true })
			case "WATCHDOG=1":
				w.update(func() {})
			}
		}
	}
}

// signalled notes a signal that the lab sends to the process.
func (w *watchdog) signalled(sig os.Signal) {
	if sig == syscall.SIGSTOP || sig == syscall.SIGCONT {
		w.update(func() { w.frozen = sig == syscall.SIGSTOP })
	}
}

// update makes a change, and begins a new period if the watchdog is armed.
func (w *watchdog) update(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
	var deadline time.Time
	if w.ready && !w.stopping && !w.frozen {
		deadline = time.Now().Add(w.period)
	}
	_ = w.conn.SetReadDeadline(deadline) // fails only when the process has ended
}

// Stuck returns an error if the watchdog has aborted the process; see [Command]. The output then
// ends with the stacks of its goroutines.
func (p *Process) Stuck() error {
	if p.watchdog == nil {
		return nil
	}
	p.watchdog.mu.Lock()
	defer p.watchdog.mu.Unlock()
	if !p.watchdog.fired {
		return nil
	}
	return fmt.Errorf("the watchdog aborted process %d on %s, which was stuck for %v", p.PID(), p.Host.Name, p.watchdog.period)
}
