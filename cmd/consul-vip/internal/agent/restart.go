package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/vip"
	"github.com/consul-vip/consul-vip/internal/cause"
)

// restartStep limits each of two waits before a restart: for moves that are under way, and for Consul.
const restartStep = time.Second

// errRestart is why a process stops that was told to restart, and cannot leave its addresses to the next one.
var errRestart = cause.Stop.Errorf("stopped for a restart")

// beginRestart starts to prepare a tidy crash, whose result goes to restartReady. It returns an error if the process has
// to stop as usual.
func (a *agent) beginRestart() error {
	if err := a.adoptable(); err != nil {
		return fmt.Errorf("%w: %w", errRestart, err)
	}
	a.stopping.Set()
	a.background.run(func(ctx context.Context) { a.restartReady <- a.prepareRestart(ctx) })
	return nil
}

// adoptable returns why the next process could not adopt the addresses that this one serves, or nil.
func (a *agent) adoptable() error {
	var serving []*vip.VIP
	for _, s := range a.slots {
		if s.vip.Serving() {
			serving = append(serving, s.vip)
		}
	}
	found, err := a.machine.Host.Leftovers()
	if err != nil {
		return err
	}
	for _, v := range serving {
		_, tagged := found[Place{v.Link().Index, v.Config().Prefix}]
		switch {
		case v.Keeping():
			return errors.New("an address is served without its lock")
		case !tagged && !v.Config().Unbound && v.Serving():
			return errors.New("the kernel does not tag addresses, as before Linux 5.18")
		}
	}
	return nil
}

// prepareRestart lets moves and hooks finish, while the addresses are served as usual. If they take too long, the next
// process runs the acquired hooks again, as after a crash.
func (a *agent) prepareRestart(ctx context.Context) error {
	finishing, cancel := context.WithTimeout(ctx, restartStep+2*a.hooks.Longest())
	defer cancel()
	if a.member.Rest(finishing) == 0 {
		return errors.New("this host has no address")
	}
	finished := finishing.Err() == nil && a.hooks.AwaitIdle(finishing)
	telling, cancel := context.WithTimeoutCause(ctx, restartStep, errors.New("no answer from Consul"))
	defer cancel()
	return a.member.AnnounceRestart(telling, finished)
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
