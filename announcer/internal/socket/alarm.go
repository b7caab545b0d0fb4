package socket

import (
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// An Alarm lets one goroutine sleep on a timer of the kernel (timerfd). A timer of the runtime is up to a millisecond late,
// and wakes threads several times as often.
type Alarm struct {
	file *os.File
	raw  syscall.RawConn
	end  time.Time          // when the current sleep ends
	over func(uintptr) bool // the method isOver, kept here so that a sleep allocates nothing

	mu       sync.Mutex // guards all following fields
	sleeping bool
	woken    bool
}

// NewAlarm returns an Alarm. Close it after use.
func NewAlarm() (*Alarm, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("timerfd_create", err)
	}
	a := &Alarm{file: os.NewFile(uintptr(fd), "alarm")}
	a.raw, _ = a.file.SyscallConn() // fails only for a nil file
	a.over = a.isOver
	return a, nil
}

// SleepUntil returns at end, or earlier after Wake or Close.
func (a *Alarm) SleepUntil(end time.Time) {
	a.end = end
	_ = a.raw.Read(a.over) // waits for the descriptor whenever the function returns false
}

// isOver reports whether the sleep is over, and otherwise sets the timer. It never reads the descriptor, because setting the
// timer also clears an earlier expiry.
func (a *Alarm) isOver(fd uintptr) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	left := time.Until(a.end)
	a.sleeping = !a.woken && left > 0 && setTimer(fd, left) == nil
	a.woken = false
	return !a.sleeping
}

// Wake ends the current sleep, or else the next one. Any goroutine may call it.
func (a *Alarm) Wake() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.woken = true
	if a.sleeping {
		_ = a.raw.Control(func(fd uintptr) { _ = setTimer(fd, 1) })
	}
}

// Close ends all sleeps.
func (a *Alarm) Close() error { return a.file.Close() }

func setTimer(fd uintptr, d time.Duration) error {
	return unix.TimerfdSettime(int(fd), 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}, nil)
}
