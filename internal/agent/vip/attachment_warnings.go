package vip

import (
	"cmp"
	"net/netip"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/lib/latest"
)

// A warning lasts for shortestWarning after the hook's last failure. Each further one lasts twice as long, up to longestWarning. Only
// the lock's holder can find out whether its hook works again, and with preempt each such try takes a working address down.
const (
	shortestWarning = 10 * time.Minute
	longestWarning  = time.Hour
)

// AttachWarnings are the warnings of a host whose hooks have failed to attach addresses. The addresses of a group share one, so that they
// move together. It is safe for concurrent use.
//
// A warning, unlike a back-off, moves a lock only to a host that has none. So if the provider fails for all hosts, each tries once,
// and the lock rests on the last.
type AttachWarnings struct {
	changed latest.Wake

	mu     sync.Mutex // guards the following field, and what it points to
	byUnit map[string]*attachWarning
}

// attachWarning outlasts its end, so that the next one is longer. Only a success of the hook removes it.
type attachWarning struct {
	addr   netip.Addr // whose hook has failed last
	err    error
	lasts  time.Duration
	until  time.Time
	expiry *time.Timer
}

func newAttachWarnings() *AttachWarnings {
	return &AttachWarnings{changed: latest.NewWake(), byUnit: map[string]*attachWarning{}}
}

// Changed fires when the locks have to be updated.
func (w *AttachWarnings) Changed() <-chan struct{} { return w.changed }

// unitOf names what moves with an address. No group has the name of an address.
func unitOf(v *config.VIP) string { return cmp.Or(v.Group, v.Addr().String()) }

// of returns the warning of an address, or nil.
func (w *AttachWarnings) of(v *config.VIP) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if one := w.byUnit[unitOf(v)]; one != nil && time.Now().Before(one.until) {
		return one.err
	}
	return nil
}

// failed begins or prolongs a warning.
func (w *AttachWarnings) failed(v *config.VIP, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	one := w.byUnit[unitOf(v)]
	if one == nil {
		one = &attachWarning{expiry: time.AfterFunc(shortestWarning, w.changed.Set)}
		w.byUnit[unitOf(v)] = one
	}
	if !time.Now().Before(one.until) {
		one.lasts = min(max(2*one.lasts, shortestWarning), longestWarning)
	}
	one.addr = v.Addr()
	one.err = err
	one.until = time.Now().Add(one.lasts)
	one.expiry.Reset(one.lasts)
	w.changed.Set()
}

// succeeded removes the warning that an address's own hook has caused.
func (w *AttachWarnings) succeeded(v *config.VIP) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if one := w.byUnit[unitOf(v)]; one != nil && one.addr == v.Addr() {
		one.expiry.Stop()
		delete(w.byUnit, unitOf(v))
		w.changed.Set()
	}
}

// lift ends the warning of an address whose lock this host has just acquired. An operator may have repaired the hook and moved the
// address here, and the old warning would send it away before the hook has run. lift reports whether there was a warning, which the
// caller must then take off the lock.
func (w *AttachWarnings) lift(v *config.VIP) (had bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	one := w.byUnit[unitOf(v)]
	if one == nil {
		return false
	}
	one.until = time.Time{}
	w.changed.Set()
	return true
}
