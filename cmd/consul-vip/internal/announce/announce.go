// Package announce announces one address without Consul: what "consul-vip announce" does.
//
// [Run] is one address's life from top to bottom: make sure that nobody has the address,
// bind it, announce it and watch for others, unbind it. It starts goroutines for the wire,
// for the events of the kernel and for the announcements, and joins them.
package announce

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/daemon"
	"github.com/consul-vip/consul-vip/netif"
)

// ErrConflict means that another station has the address.
var ErrConflict = errors.New("address conflict")

// errDone ends the goroutines of Run without a failure.
var errDone = errors.New("done")

// Run announces the address until ctx ends, or o.Count is reached (nil). It leaves the
// address as it has found it, whatever the reason why it ends.
//
// The error wraps netif.ErrNoInterface or netif.ErrAmbiguous if there is no such interface
// or more than one, daemon.ErrMissingCapability, daemon.ErrRunning if another process of this
// host announces the address, netif.ErrForeign if this host has it already and must not, or
// ErrConflict.
func Run(ctx context.Context, o Options) error {
	if err := daemon.CheckCapabilities(needed(o)...); err != nil {
		return err
	}
	host, err := netif.Open(netif.AnnounceTag, o.Logger.Named("netif"))
	if err != nil {
		return err
	}
	defer host.Close()
	addr := o.Prefix.Addr()
	ifi, err := host.Find(addr, o.Interface)
	if err != nil {
		return err
	}
	if !o.Unmanaged {
		locked, err := daemon.LockInstance(ctx, o.Logger, "announce="+addr.String())
		if err != nil {
			return err
		}
		defer locked.Close()
	}
	wire, err := announcer.Open(ifi, announcer.Of(addr), announcer.Options{
		Own: func(mac net.HardwareAddr) (bool, error) {
			if bytes.Equal(mac, o.MAC) { // the machine that the address is announced for
				return true, nil
			}
			return host.Own(mac)
		},
		Router: func() bool { return host.Router(ifi.Name) },
		Logger: o.Logger.Named("announcer").With("interface", ifi.Name),
	})
	if err != nil {
		return err
	}
	return newService(o, ifi, kernel{host}, wire).run(ctx, host.Watch)
}

// needed are the capabilities that the options need.
func needed(o Options) []daemon.Capability {
	if o.Unmanaged && !o.RemovePreExisting {
		return []daemon.Capability{daemon.NetRaw}
	}
	return []daemon.Capability{daemon.NetAdmin, daemon.NetRaw}
}

// kernel is a netif.Host: its Bind returns the interface.
type kernel struct{ *netif.Host }

func (k kernel) Bind(ifindex int, p netip.Prefix, lifetime time.Duration) (bound, error) {
	a, err := k.Host.Bind(ifindex, p, lifetime)
	if err != nil {
		return nil, err // not a nil *netif.Address in a bound
	}
	return a, nil
}

// run serves the address beside the wire and the events of the kernel.
func (s *service) run(ctx context.Context, watch func(context.Context, chan<- netif.Event) error) error {
	g, running := errgroup.WithContext(context.WithoutCancel(ctx))
	events := make(chan netif.Event)
	g.Go(func() error { return s.wire.Run(running) })
	g.Go(func() error { return watch(running, events) })
	g.Go(func() error {
		// It ends with the command, or because the wire or the kernel has failed.
		serving, stop := context.WithCancel(ctx)
		defer stop()
		defer context.AfterFunc(running, stop)()
		if err := s.serve(serving, events); err != nil {
			return err
		}
		return errDone
	})
	if err := g.Wait(); !errors.Is(err, errDone) {
		return fmt.Errorf("announce %s: %w", s.addr, err)
	}
	return nil
}

// Options say which address to announce, and how.
type Options struct {
	Prefix    netip.Prefix // the address, with the prefix length to bind it with
	Interface string       // empty: the one in whose subnet the address is

	MAC    net.HardwareAddr // to announce the address for; nil: that of the interface
	Target net.HardwareAddr // the only station to tell; nil: all
	Form   announcer.Form

	Delay    time.Duration // before anything is done
	Schedule announcer.Schedule
	Count    int // announcements, then Run returns; 0: until it is stopped

	Watch            Watch
	WatchDelay       time.Duration // after the first announcement, until which claims do not matter
	WatchImmediately bool          // claims matter from the start, also during Delay
	Wait             time.Duration // how long another station has to let the address go

	Unmanaged         bool // the address is neither bound nor unbound
	DieIfExists       bool // the interface must not have the address yet
	RemovePreExisting bool // in the end it is unbound, even if another program has bound it

	Logger hclog.Logger
}

// Watch is what another station that has the address means.
type Watch string

// The values of Watch.
const (
	WatchFail Watch = "fail" // Run returns ErrConflict
	WatchQuit Watch = "quit" // Run returns nil
	WatchLog  Watch = "log"  // it is logged
	WatchNo   Watch = "no"   // nobody asks or listens
)
