package vip

import (
	"context"
	"errors"

	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/hook"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/netif"
)

// mode is everything that depends on the key bind.
type mode interface {
	run(ctx context.Context) error
	serving() bool     // at this moment
	post(e hook.Event) // the address has come or gone
	recheckForeign()
}

// kernelMode binds the address to its link.
type kernelMode struct{ *VIP }

func (m kernelMode) run(ctx context.Context) error {
	if missing := m.link.Missing; missing != nil { // an ineligible contender still forwards a transferred lock
		return m.contend(ctx, func(context.Context, *tenure) outcome { return outcome{how: linkDown, err: missing} })
	}
	handover := m.link.Wire.Handover(m.Config().Addr())
	defer handover.Close()
	return m.contend(ctx, func(ctx context.Context, t *tenure) outcome { return m.serve(ctx, t, handover) })
}

func (m kernelMode) serving() bool {
	a, k := m.published.active.Load(), m.published.keeper.Load()
	return (a != nil && a.inKernel()) || (k != nil && k.inKernel())
}

func (m kernelMode) post(e hook.Event) { m.hooks.Post(e) }

// recheckForeign reads from the kernel whether another program has bound the address.
func (m kernelMode) recheckForeign() {
	if err := m.kernel.Foreign(m.Config().Addr()); err == nil || errors.Is(err, netif.ErrForeign) {
		m.setForeign(err)
	}
}

// hookMode leaves the address to hooks: bind = false. Its link has no interface and is always up.
type hookMode struct{ *VIP }

func (m hookMode) run(ctx context.Context) error { return m.contend(ctx, m.serveUnbound) }
func (m hookMode) serving() bool                 { return m.state.get() == stateActive }
func (hookMode) recheckForeign()                 {}

// post has the acquired hooks retried until they succeed, and publishes their failure in the member key.
func (m hookMode) post(e hook.Event) {
	if e.Kind == config.HookAcquired {
		if !e.Still && m.hooks.Timeout(e.Kind, e.Address) > 0 {
			m.waiting.begin(waitHooks)
		}
		e.Insist, e.Report = true, m.onAttached
	} else {
		m.waiting.end(waitHooks)
		m.setFailing(nil)
		e.Report = func(error) { m.setFailing(nil) } // a failing hook has ended only now
	}
	m.hooks.Post(e)
}

// onAttached takes the result of the acquired hooks.
func (m hookMode) onAttached(err error) {
	if m.setFailing(err); err == nil {
		m.waiting.end(waitHooks)
	}
}

// Serving reports whether this host serves the address at this moment.
func (v *VIP) Serving() bool { return v.mode.serving() }

// serveUnbound is serve for bind = false: hooks attach the address, for example through a cloud API. No kernel
// should have it, so there is no proof. The record says so, for a later owner that binds it.
func (v *VIP) serveUnbound(ctx context.Context, t *tenure) outcome {
	defer v.published.serve(t)()
	v.enter(stateAcquired, "lock acquired", t.fields()...)
	t.Bound(t.commit)
	v.enter(stateActive, "lock held")
	v.recordAcquired(t, freed{})
	v.onAcquired(t, "lock acquired")
	<-ctx.Done()
	end, o := t.Ended(), outcome{how: holdEnded}
	v.enter(stateReleasing, end.Reason.Error())
	v.recordLeft(end, !t.Certain())
	v.onLeft(o, end.Kind, end.Reason.Error())
	return o
}
