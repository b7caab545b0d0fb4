package binding

import (
	"errors"
	"net/netip"
	"time"
)

var errTest = errors.New("refused by a test")

// fakeHost is a clock, a lock, a kernel, and the one address in that kernel.
type fakeHost struct {
	now       time.Duration
	deadline  time.Duration // of the hold
	uncertain bool

	missing     bool // the kernel lacks the address, although it was bound
	removedByUs bool
	unbound     bool   // an unbind has followed the latest bind
	onRefresh   func() // runs during a refresh or an extension
	refreshErr  error
}

func newFakeHost() *fakeHost { return &fakeHost{onRefresh: func() {}} }

func (f *fakeHost) address() *Address { return NewBinder(f).Address(7, netip.Prefix{}, f.Now) }

func (f *fakeHost) pause(d time.Duration) { f.now += d }

func (f *fakeHost) Now() time.Duration       { return f.now }
func (f *fakeHost) Remaining() time.Duration { return f.deadline - f.now }
func (f *fakeHost) Certain() bool            { return !f.uncertain }

func (f *fakeHost) Bind(int, netip.Prefix, time.Duration) (KernelAddress, error) {
	f.missing = false
	f.unbound = false
	return f, nil
}

func (f *fakeHost) Refresh(time.Duration) (restored bool, err error) {
	f.onRefresh()
	if f.refreshErr != nil {
		return false, f.refreshErr
	}
	restored = f.missing
	f.missing = false
	return restored, nil
}

func (f *fakeHost) Extend(time.Duration) (extended bool, err error) {
	f.onRefresh()
	return !f.missing, nil
}

func (f *fakeHost) RemovedByUs() bool { return f.removedByUs }
func (f *fakeHost) Taken() error      { return nil }

func (f *fakeHost) Unbind() error {
	f.unbound = true
	return nil
}

func always() bool { return true }
