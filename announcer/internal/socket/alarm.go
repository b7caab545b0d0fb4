package socket

import (
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// An Alarm wakes one goroutine at a time that the kernel keeps (timerfd). A timer of the runtime is up to a millisecond
// late, and wakes threads several times as often.
type Alarm struct {
	file *os.File
	raw  syscall.RawConn
	end  time.Time          // of the current sleep
	over func(uintptr) bool // isOver, allocated once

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

// SleepUntil returns at a time, or earlier after Wake or Close.
func (a *Alarm) SleepUntil(end time.Time) {
	a.end = end
	_ = a.raw.Read(a.over) // waits for the descriptor whenever the function returns false
}

// isOver sets the timer unless the sleep is over. Nothing is read, because setting the timer also resets it.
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
