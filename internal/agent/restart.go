package agent

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/internal/agent/vip"
	"github.com/consul-vip/consul-vip/internal/lib/cause"
)

// restartStep limits each wait before a restart: for moves that are under way, for Consul, and for the disk.
const restartStep = time.Second

// restartStepPerAddress is added for each address, because the keys are written and read as a whole. The addresses are
// served meanwhile, and giving up would move them all.
const restartStepPerAddress = 10 * time.Millisecond

// errRestart is why a process stops that was told to restart, and cannot leave its addresses to the next one.
var errRestart = cause.Stop.Errorf("stopped for a restart")

// beginRestart starts to prepare a tidy crash, whose result goes to restartReady. It returns an error if the process has
// to stop as usual.
func (a *agent) beginRestart() error {
	var vips []*vip.VIP
	for _, s := range a.slots {
		vips = append(vips, s.vip)
	}
	if err := a.checkTags(vips); err != nil {
		return fmt.Errorf("%w: %w", errRestart, err)
	}
	a.stopping.Set()
	a.background.run(func(ctx context.Context) { a.restartReady <- a.prepareRestart(ctx, vips) })
	return nil
}

// checkTags returns why the next process could not find the addresses that this one serves, or nil.
func (a *agent) checkTags(vips []*vip.VIP) error {
	vips = serving(vips)
	found, err := a.machine.Host.Leftovers()
	if err != nil {
		return err
	}
	for _, v := range vips {
		_, tagged := found[Place{v.Link().Index, v.Config().Prefix}]
		if !tagged && !v.Config().Unbound && v.Serving() {
			return errors.New("the kernel does not tag addresses, as before Linux 5.18")
		}
	}
	return nil
}

func serving(vips []*vip.VIP) []*vip.VIP {
	return slices.DeleteFunc(slices.Clone(vips), func(v *vip.VIP) bool { return !v.Serving() })
}

// prepareRestart lets moves and hooks finish, while the addresses are served as usual. If they take too long, the next
// process runs the acquired hooks again, as after a crash. It leaves word in Consul, or else in the saved state.
func (a *agent) prepareRestart(ctx context.Context, vips []*vip.VIP) error {
	step := restartStep + time.Duration(len(vips))*restartStepPerAddress
	finishing, cancel := context.WithTimeout(ctx, step+2*a.hooks.Longest())
	defer cancel()
	if a.member.Rest(finishing) == 0 && len(serving(vips)) == 0 {
		return errors.New("this host has no address")
	}
	vips = serving(vips)
	finished := finishing.Err() == nil && a.hooks.AwaitIdle(finishing)
	telling, cancel := context.WithTimeoutCause(ctx, step, errors.New("no answer from Consul"))
	defer cancel()
	unanswered := a.member.AnnounceRestart(telling, finished)
	switch {
	case unanswered == nil && slices.ContainsFunc(vips, (*vip.VIP).Keeping):
		return errors.New("an address is served without its lock")
	case !slices.ContainsFunc(vips, func(v *vip.VIP) bool { return v.Config().KeepOnOutage }):
		return unanswered
	}
	var left []netip.Addr
	for _, v := range vips {
		if finished {
			left = append(left, v.Config().Addr())
		}
	}
	saving, cancel := context.WithTimeoutCause(ctx, step, errors.New("the disk is too slow"))
	defer cancel()
	if err := a.cache.announceRestart(saving, left); err != nil && unanswered != nil {
		return fmt.Errorf("%w, and the state cannot be saved: %w", unanswered, err)
	}
	return nil
}

// finishRestart ends the process without releasing anything, unless prepareRestart has failed. Its goroutines are not
// joined: each would undo its part, and a crash at any moment is safe.
func (a *agent) finishRestart(failed error, exit func()) error {
	if failed != nil {
		return fmt.Errorf("%w: %w", errRestart, failed)
	}
	a.endHistory()
	a.log.Info("leaving the addresses to the next process")
	exit()
	return errRestart
}

// planned reports whether the previous process has left an address for a restart, with its hooks finished. The member key
// says so, or in a start without Consul the saved state. Any goroutine may call it.
func (a *agent) planned(addr netip.Addr) bool {
	if s := a.cache.restored.Load(); s != nil && slices.Contains(s.Left, addr) {
		return true
	}
	legacy, _ := a.member.Legacy()
	return legacy != nil && legacy.Planned && legacy.Locks[addr.String()]
}
