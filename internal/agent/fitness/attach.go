package fitness

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/internal/lib/latest"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// AttachWarnings lets the hosts take turns while the hook that attaches an address with bind = false fails. The Trackers of a
// process share it, because the addresses of a group move together. It is safe for concurrent use.
//
// Only the lock's holder can find out whether its hook works. A holder that has given up (see [unit.givenUp]) has a warning of the
// kind [kv.Unattached], so it hands the lock on. Without the lock, its warning has the lesser kind [kv.UnattachedEarlier], so the
// lock comes back when the other hosts have given up too. The host then has no warning until it gives up again.
type AttachWarnings struct {
	changed latest.Wake

	mu    sync.Mutex       // guards the following field, all units, and all claims
	units map[string]*unit // by the group's name, or else by the address; no group has the name of an address
}

// NewAttachWarnings returns the AttachWarnings of a process.
func NewAttachWarnings() *AttachWarnings {
	return &AttachWarnings{changed: latest.NewWake(), units: map[string]*unit{}}
}

// Changed fires when the [Standing] of any number of addresses has changed because of a hook. Inputs.Changed is not called for that.
func (w *AttachWarnings) Changed() <-chan struct{} { return w.changed }

// join adds an address to the unit that its configuration names. An address whose group has changed takes the past of its old unit
// along, so that a reload does not let preempt return to a broken hook.
func (w *AttachWarnings) join(c *claim, v *config.VIP) {
	w.mu.Lock()
	defer w.mu.Unlock()
	name := cmp.Or(v.Group, v.Addr().String())
	if c.unit != nil && c.unit.name == name {
		return
	}
	u := w.units[name]
	if u == nil {
		u = &unit{name: name}
		w.units[name] = u
	}
	if c.unit != nil {
		u.past = cmp.Or(u.past, c.unit.past)
		w.remove(c)
	}
	c.unit = u
	c.unbound = v.Unbound
	u.claims = append(u.claims, c)
	w.publish(u)
}

// leave removes an address for good.
func (w *AttachWarnings) leave(c *claim) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.remove(c)
}

// remove takes an address out of its unit. The caller holds the mutex.
func (w *AttachWarnings) remove(c *claim) {
	u := c.unit
	u.claims = slices.DeleteFunc(u.claims, func(o *claim) bool { return o == c })
	if !slices.ContainsFunc(u.claims, func(o *claim) bool { return o.unbound }) {
		u.past = past{} // no hook could ever end the warning
	}
	if len(u.claims) == 0 {
		delete(w.units, u.name)
	}
	w.publish(u)
}

// change calls apply with the mutex held, and publishes what that has changed.
func (w *AttachWarnings) change(c *claim, apply func(u *unit, now time.Time)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	apply(c.unit, time.Now())
	w.publish(c.unit)
}

// publish brings the warning of a unit up to date, now and when its past is forgotten. The caller holds the mutex.
func (w *AttachWarnings) publish(u *unit) {
	if u.forget != nil {
		u.forget.Stop()
	}
	if left := time.Until(u.past.at.Add(memoryTime)); left > 0 {
		u.forget = time.AfterFunc(left, func() {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.publish(u)
		})
	} else {
		u.past = past{}
	}
	if warning := u.currentWarning(); warning != u.warning {
		u.warning = warning
		w.changed.Set()
	}
}

// of returns the warning of an address, and why the latest run of its hook in this hold has failed.
func (w *AttachWarnings) of(c *claim) (warning, failing error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return c.unit.warning, c.failing()
}

// Holds notes that this host has got the lock of an address with bind = false, and returns the function that notes the end of the
// hold. A bound address works on any host, so it has no say in whether its group moves for a hook.
//
// inPlace says that the previous process has attached the address. Failures of the hook do not move such an address, because
// clients probably still reach this host, and the provider may refuse the next host too.
func (t *Tracker) Holds(inPlace bool) (end func()) {
	w := t.in.AttachWarnings
	w.change(&t.claim, func(_ *unit, now time.Time) { t.claim.hold = &hold{inPlace: inPlace, since: now} })
	return func() {
		w.change(&t.claim, func(u *unit, now time.Time) { u.release(&t.claim, now) })
	}
}

// Tried notes the result of a run of the hook that attaches the address. Call it only during a hold.
func (t *Tracker) Tried(err error) {
	w := t.in.AttachWarnings
	w.change(&t.claim, func(u *unit, now time.Time) {
		if err != nil {
			t.claim.hold.fail(err, now)
		} else if u.succeed(t.claim.hold) {
			w.changed.Set()
		}
	})
}

// Regroup notes that a reload may have changed the address's group.
func (t *Tracker) Regroup() { t.in.AttachWarnings.join(&t.claim, t.in.Config()) }

// unattached marks why a hook has failed for a whole turn.
func unattached(err error) error {
	return kv.Meaning{Kind: kv.Unattached}.Wrap(cause.Warning.Wrap(err))
}

// unattachedEarlier returns the warning of a host that has given up at some time. The text names the time, because a member key
// has one meaning for each text.
func unattachedEarlier(err error, at time.Time) error {
	return kv.Meaning{Kind: kv.UnattachedEarlier, GaveUp: at.Unix()}.Wrap(fmt.Errorf("%w (gave up at %s)", err, at.UTC().Format(time.RFC3339)))
}
