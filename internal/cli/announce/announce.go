// Package announce implements "consul-vip announce", which serves one address without Consul.
//
// [Run] probes for the address, binds it, announces it while it listens for claims, and finally unbinds it. It starts
// goroutines for the wire, the kernel's events and the announcements, and joins them.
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
	"github.com/consul-vip/consul-vip/internal/system/daemon"
	"github.com/consul-vip/consul-vip/netif"
)

// ErrConflict means that another station has the address.
var ErrConflict = errors.New("address conflict")

// errDone cancels the errgroup of run without being a failure.
var errDone = errors.New("done")

// Run announces the address until ctx ends or o.Count is reached, and then returns nil. However it ends, it unbinds
// an address that it has bound.
//
// The error may wrap:
//   - netif.ErrNoInterface or netif.ErrAmbiguous, if no interface or more than one matches;
//   - a missing capability;
//   - daemon.ErrRunning, if another process on this host announces the address;
//   - netif.ErrForeign, if another program has bound the address and the options do not allow that;
//   - ErrConflict.
func Run(ctx context.Context, o Options) error {
	if err := daemon.CheckCapabilities(capabilitiesFor(o)...); err != nil {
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
	wire, err := announcer.Open(ifi, announcer.FamilyOf(addr), announcer.Options{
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

// capabilitiesFor returns the capabilities that the options require.
func capabilitiesFor(o Options) []daemon.Capability {
	if o.Unmanaged && !o.RemovePreExisting {
		return []daemon.Capability{daemon.NetRaw}
	}
	return []daemon.Capability{daemon.NetAdmin, daemon.NetRaw}
}

// kernel adapts netif.Host to the host interface, whose Bind returns an interface type.
type kernel struct{ *netif.Host }

func (k kernel) Bind(ifindex int, p netip.Prefix, lifetime time.Duration) (bound, error) {
	a, err := k.Host.Bind(ifindex, p, lifetime)
	if err != nil {
		return nil, err // an interface that holds a nil pointer would not be nil
	}
	return a, nil
}

// run serves the address, and runs the wire and the watch of the kernel's events meanwhile.
func (s *service) run(ctx context.Context, watch func(context.Context, chan<- netif.Event) error) error {
	g, running := errgroup.WithContext(context.WithoutCancel(ctx))
	events := make(chan netif.Event)
	g.Go(func() error { return s.wire.Run(running) })
	g.Go(func() error { return watch(running, events) })
	g.Go(func() error {
		// Serving ends when the command is stopped, or when the wire or the watch fails.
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
	Interface string       // if empty, the one whose subnet contains the address

	MAC    net.HardwareAddr // the MAC to announce; if nil, the interface's
	Target net.HardwareAddr // the destination of the announcements; if nil, all stations
	Form   announcer.Form

	Delay    time.Duration // before the first probe
	Schedule announcer.Schedule
	Count    int // announcements after which Run returns; 0 for no limit

	Watch            Watch
	WatchDelay       time.Duration // how long claims are ignored after the first announcement
	WatchImmediately bool          // handle claims from the start, also during Delay
	Wait             time.Duration // how long to wait for another station to release the address

	Unmanaged         bool // only announce: neither bind nor unbind
	DieIfExists       bool // fail if the interface already has the address
	RemovePreExisting bool // unbind at the end, even if another program has bound the address

	Logger hclog.Logger
}

// Watch says what to do when another station has the address.
type Watch string

// The values of Watch.
const (
	WatchFail Watch = "fail" // Run returns ErrConflict
	WatchQuit Watch = "quit" // Run returns nil
	WatchLog  Watch = "log"  // Run logs it and continues
	WatchNo   Watch = "no"   // Run neither probes nor listens
)
