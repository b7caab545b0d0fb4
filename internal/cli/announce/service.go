package announce

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/internal/lib/clock"
	"github.com/consul-vip/consul-vip/internal/lib/latest"
	"github.com/consul-vip/consul-vip/netif"
)

const (
	// lifetime is how long the kernel keeps the address if this process is killed or frozen. It is refreshed three
	// times in that period.
	lifetime = 3 * time.Second

	// claimPause is the least time between two handled claims, which limits the rate of the answers.
	claimPause = 200 * time.Millisecond
)

// host manages this host's addresses. kernel implements it.
type host interface {
	Bind(ifindex int, p netip.Prefix, lifetime time.Duration) (bound, error)
	Bound(addr netip.Addr) (ifindexes []int, err error)
	Remove(ifindex int, addr netip.Addr) error
	Identity(ifindex int) (netif.Identity, error)
}

// bound is an address that this process has bound. *netif.Address implements it.
type bound interface {
	Extend(lifetime time.Duration) (extended bool, err error)
	Unbind() error
}

// wire sends and receives on the interface's segment. *announcer.Wire implements it.
type wire interface {
	Run(ctx context.Context) error
	SetHardwareAddr(mac net.HardwareAddr)
	Prove(ctx context.Context, c announcer.ProofConfig) (announcer.Proof, error)
	Announce(ctx context.Context, a announcer.Announcement, announceNow <-chan struct{}) error
	Listen(addr netip.Addr) *announcer.Listener
}

// service is the state of the announced address. The goroutine of serve owns it; the announcing goroutine reads only
// the atomic fields.
type service struct {
	o    Options
	addr netip.Addr
	ifi  *net.Interface
	host host
	wire wire
	log  hclog.Logger
	now  func() time.Duration

	mac         net.HardwareAddr // the announced MAC
	address     bound            // nil unless this process has bound it
	notOurs     atomic.Bool      // another program has bound it, or Unmanaged is set
	expires     atomic.Int64     // the end of its lifetime, on the clock of now
	announceNow latest.Wake      // restarts the announcements
	down        bool             // the link is down
	missing     bool             // the address has disappeared, and must be bound again
	watchFrom   time.Time        // earlier claims are ignored; while it is zero, all are
	rivals      rivals
}

func newService(o Options, ifi *net.Interface, h host, w wire) *service {
	s := &service{
		o: o, addr: o.Prefix.Addr(), ifi: ifi, host: h, wire: w, now: clock.Boot,
		log: o.Logger.With("address", o.Prefix.Addr().String(), "interface", ifi.Name),
		mac: o.MAC, announceNow: latest.NewWake(), rivals: rivals{},
	}
	if s.mac == nil {
		s.mac = bytes.Clone(ifi.HardwareAddr)
	}
	return s
}

// errQuit ends the service without a failure, for WatchQuit.
var errQuit = errors.New("another station has the address")

// serve waits, acquires and announces the address, and then unbinds it. It returns nil if ctx has ended or Count was
// reached.
func (s *service) serve(ctx context.Context, events <-chan netif.Event) error {
	var claims <-chan announcer.Claim
	if s.o.Watch != WatchNo {
		listener := s.wire.Listen(s.addr)
		defer listener.Close()
		claims = listener.Claims()
	}
	if s.o.WatchImmediately {
		s.watchFrom = time.Now()
	}
	err := s.delay(ctx, events, claims)
	if err == nil {
		err = s.acquire(ctx, events, claims)
	}
	if unbindErr := s.unbind(); unbindErr != nil {
		err = errors.Join(err, fmt.Errorf("%w: %w", errUnbind, unbindErr))
	}
	switch {
	case errors.Is(err, errQuit):
		return nil
	case ctx.Err() != nil && !errors.Is(err, errUnbind):
		s.log.Info("stopped", "reason", context.Cause(ctx))
		return nil
	}
	return err
}

// delay waits for Options.Delay, and handles events and claims meanwhile.
func (s *service) delay(ctx context.Context, events <-chan netif.Event, claims <-chan announcer.Claim) error {
	timer := time.NewTimer(s.o.Delay)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
			return nil
		case e := <-events:
			s.onEvent(ctx, e)
		case c := <-claims:
			if s.watchFrom.IsZero() {
				continue
			}
			if err := s.onConflict(c.MAC); err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// errUnbind means that the kernel may still have the address.
var errUnbind = errors.New("could not unbind the address")

// acquire probes for the address, binds it and announces it.
func (s *service) acquire(ctx context.Context, events <-chan netif.Event, claims <-chan announcer.Claim) error {
	if err := s.probe(ctx); err != nil {
		return err
	}
	if err := s.bind(); err != nil {
		return err
	}
	return s.announce(ctx, events, claims)
}

// probe waits for a proof that no other station has the address. If one has it, Options.Watch decides the result.
func (s *service) probe(ctx context.Context) error {
	if s.o.Watch == WatchNo {
		return nil
	}
	c := announcer.ProofConfig{Addr: s.addr, Timeout: s.o.Wait}
	if here, err := s.host.Identity(s.ifi.Index); err == nil {
		c.Source = here.Source(s.addr)
		c.Witnesses.Gateway.Addr = here.Gateway
		if s.addr.Is6() {
			c.Witnesses.Gateway.Addr = here.Gateway6
		}
	}
	s.log.Info("asking whether another station has the address", "wait", s.o.Wait.String())
	_, err := s.wire.Prove(ctx, c)
	if inUse, ok := errors.AsType[*announcer.InUseError](err); ok {
		return s.onConflict(inUse.MAC)
	}
	return err
}

// onConflict applies Options.Watch to a station that has the address. It returns nil if the service continues.
func (s *service) onConflict(mac net.HardwareAddr) error {
	log := s.log.With("mac", mac.String(), "watch", string(s.o.Watch))
	switch s.o.Watch {
	case WatchLog:
		log.Warn("another station has the address")
		return nil
	case WatchQuit:
		log.Info("another station has the address")
		return errQuit
	}
	return fmt.Errorf("%w: %s has the address", ErrConflict, mac)
}

// bind binds the address. If another program has bound it on the same interface, bind leaves it alone.
func (s *service) bind() error {
	if s.o.Unmanaged {
		s.notOurs.Store(true)
		return nil
	}
	before := s.now()
	address, err := s.host.Bind(s.ifi.Index, s.o.Prefix, lifetime)
	var foreign *netif.ForeignError
	switch {
	case err == nil:
		s.address = address
		s.expires.Store(int64(before + lifetime))
		s.log.Info("bound the address", "prefix", s.o.Prefix.String())
		return nil
	case errors.As(err, &foreign) && foreign.Interface == s.ifi.Name && !s.o.DieIfExists:
		s.notOurs.Store(true)
		s.log.Warn("the interface has the address already, leaving it as it is")
		return nil
	}
	return err
}

// unbind removes the address if this process has bound it, or if RemovePreExisting is set.
func (s *service) unbind() error {
	s.expires.Store(0)
	if s.address != nil {
		err := s.address.Unbind()
		s.address = nil
		return err
	}
	if s.o.RemovePreExisting {
		return s.host.Remove(s.ifi.Index, s.addr)
	}
	return nil
}

// announce announces the address until ctx ends, the count is reached or another station
// has it.
func (s *service) announce(ctx context.Context, events <-chan netif.Event, claims <-chan announcer.Claim) error {
	if s.watchFrom.IsZero() {
		s.watchFrom = time.Now().Add(s.o.WatchDelay)
	}
	announcing, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	announced := make(chan error, 1)
	running.Go(func() {
		announced <- s.wire.Announce(announcing, announcer.Announcement{
			Addr: s.addr, Schedule: func() announcer.Schedule { return s.o.Schedule }, MayAnnounce: s.mayAnnounce,
			To: s.o.Target, MAC: s.o.MAC, Form: s.o.Form, Count: s.o.Count,
		}, s.announceNow)
	})
	s.log.Info("announcing the address", "mac", s.mac.String())
	refresh := time.NewTicker(lifetime / 3)
	defer refresh.Stop()
	incoming := claims // nil during claimPause
	var pauseOver <-chan time.Time
	for {
		var err error
		select {
		case err := <-announced:
			if err == nil && ctx.Err() == nil {
				s.log.Info("announced the address", "times", s.o.Count)
			}
			return err
		case c := <-incoming:
			err = s.onClaim(c)
			incoming = nil
			pauseOver = time.After(claimPause)
		case <-pauseOver:
			incoming = claims
			pauseOver = nil
		case e := <-events:
			err = s.onEvent(ctx, e)
		case <-refresh.C:
			err = s.refresh(ctx)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if err != nil {
			return err
		}
	}
}

// mayAnnounce reports false once the address's lifetime has ended. After a pause of this process, another station
// may have the address.
func (s *service) mayAnnounce() bool {
	return s.notOurs.Load() || int64(s.now()) < s.expires.Load()
}

// onClaim handles another station's claim.
func (s *service) onClaim(c announcer.Claim) error {
	switch {
	case c.Received.Before(s.watchFrom):
		return nil
	case s.o.Watch == WatchLog, s.rivals.claim(s.mac, c.MAC, c.Received):
		return s.onConflict(c.MAC)
	}
	s.log.Warn("another station claims the address, announcing it again: the higher MAC has to give up", "mac", c.MAC.String())
	s.announceNow.Set()
	return nil
}

// onEvent handles a change that the kernel reports.
func (s *service) onEvent(ctx context.Context, e netif.Event) error {
	switch e := e.(type) {
	case netif.LinkChanged:
		if e.Index != s.ifi.Index || e.Removed {
			return nil // if the link was removed, the wire reports that
		}
		s.wire.SetHardwareAddr(e.HardwareAddr)
		macChanged := s.o.MAC == nil && !bytes.Equal(s.mac, e.HardwareAddr)
		if macChanged {
			s.mac = e.HardwareAddr
		}
		if e.Up && (s.down || macChanged) {
			s.announceNow.Set()
		}
		s.down = !e.Up
		if s.missing {
			return s.refresh(ctx)
		}
	case netif.AddressRemoved:
		if e.Index == s.ifi.Index && e.Addr == s.addr {
			return s.refresh(ctx)
		}
	}
	return nil
}

// refresh extends the address's lifetime. If the address was removed or has expired, refresh probes and binds it
// again. It postpones that while the link is down: the kernel removes the IPv6 addresses of a link that is set down,
// and ifdown removes all addresses.
func (s *service) refresh(ctx context.Context) error {
	if !s.missing {
		if s.o.Unmanaged || (s.address == nil && !s.notOurs.Load()) { // it is not bound yet
			return nil
		}
		reason, err := s.extend()
		if reason == "" || err != nil {
			return err
		}
		s.log.Warn("the address is missing, binding it again", "reason", reason)
		if err := s.unbind(); err != nil {
			return err
		}
		s.missing = true
	}
	if s.down {
		return nil
	}
	switch err := s.probe(ctx); {
	case errors.Is(err, announcer.ErrNotSent): // the link has just gone down; the next refresh tries again
		return nil
	case err != nil:
		return err
	}
	if err := s.bind(); err != nil {
		return err
	}
	s.missing = false
	s.announceNow.Set()
	return nil
}

// The reasons why the address is missing.
const (
	expired = "its lifetime has ended"
	removed = "another program has removed it"
)

// extend extends the address's lifetime, unless another program has bound it. It returns why the address is missing,
// or an empty string if it is bound.
func (s *service) extend() (missing string, err error) {
	if s.address == nil {
		found, err := s.host.Bound(s.addr)
		if err != nil || slices.Contains(found, s.ifi.Index) {
			return "", err
		}
		s.notOurs.Store(false)
		return removed, nil
	}
	now := s.now()
	if int64(now) >= s.expires.Load() {
		return expired, nil
	}
	extended, err := s.address.Extend(lifetime)
	switch {
	case err != nil:
		return "", err
	case !extended:
		return removed, nil
	}
	s.expires.Store(int64(now + lifetime))
	return "", nil
}
