package netif

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/consul-vip/consul-vip/internal/lib/liveness"
)

// readBuffer, in bytes, is larger than any message the kernel sends to subscribers.
const readBuffer = 64 << 10

// watchdogPeriod limits the time for handling one datagram. Only a blocked receiver of the
// events can make that take more than some milliseconds.
const watchdogPeriod = 10 * time.Second

// errLost means that events were lost or could not be read.
var errLost = errors.New("events were lost")

// watcher is one run of Watch. The goroutine of that run owns all fields.
type watcher struct {
	host   *Host
	events chan<- Event
	known  map[int]link // each link as last reported, by interface index
	loop   *liveness.Loop

	identity changes // changes of identities, which are reported when no more events are queued
}

func (w *watcher) run(ctx context.Context) error {
	w.loop.Turn(watchdogPeriod)
	if err := w.reportLinks(ctx); err != nil {
		return err
	}
	buf := make([]byte, readBuffer)
	for {
		if err := w.reportIdentity(ctx); err != nil {
			return err
		}
		err := w.receive(ctx, buf)
		if errors.Is(err, errLost) {
			w.host.log.Warn("rtnetlink events were lost, checking all addresses", "error", err)
			err = w.resync(ctx, buf)
		}
		if err != nil {
			return err
		}
	}
}

// reportLinks lists the links and reports each one that differs from its last report.
func (w *watcher) reportLinks(ctx context.Context) error {
	links, err := w.host.links()
	if err != nil {
		return err
	}
	gone := make(map[int]bool)
	for index := range w.known {
		gone[index] = true
	}
	for _, l := range links {
		delete(gone, l.index)
		if err := w.reportLink(ctx, l, false); err != nil {
			return err
		}
	}
	for index := range gone {
		if err := w.reportLink(ctx, w.known[index], true); err != nil {
			return err
		}
	}
	return nil
}

// reportLink reports a link if it differs from its last report. If the change concerns the ports of a bond, it then reports the
// bond and the links above the bond.
func (w *watcher) reportLink(ctx context.Context, l link, removed bool) error {
	last, known := w.known[l.index]
	w.noteLink(last, l, removed)
	l = l.clone() // l shares the read buffer's memory
	l.portChanges = last.portChanges
	w.known[l.index] = l
	if removed {
		delete(w.known, l.index)
	}
	now := linkChanged(l, removed)
	if !known {
		return w.send(ctx, now)
	}
	if !now.equal(linkChanged(last, false)) {
		if err := w.send(ctx, now); err != nil {
			return err
		}
	}
	return w.reportPorts(ctx, changedBonds(last, l, removed))
}

// noteLink schedules an IdentityChanged if the change of a link from last to l may affect an identity. A link that goes down
// counts too, because the kernel removes its routes without reporting them.
func (w *watcher) noteLink(last, l link, removed bool) {
	if removed || last.index != l.index || last.up() != l.up() ||
		last.lower != l.lower || last.master != l.master || last.bonded != l.bonded ||
		!bytes.Equal(last.mac, l.mac) || !bytes.Equal(last.permanent, l.permanent) {
		w.identity.add(anyLink)
	}
}

// reportPorts counts a change of ports for each of the bonds and for each link above them, and sends a LinkChanged for each.
func (w *watcher) reportPorts(ctx context.Context, bonds []int) error {
	for _, index := range carriedBy(w.known, bonds) {
		l := w.known[index]
		l.portChanges++
		w.known[index] = l
		if err := w.send(ctx, linkChanged(l, false)); err != nil {
			return err
		}
	}
	return nil
}

// linkChanged returns the event for a link. The event shares no memory with l, because its receiver will own it.
func linkChanged(l link, removed bool) LinkChanged {
	return LinkChanged{
		Index:        l.index,
		Name:         l.name,
		Up:           l.up() && !removed,
		HardwareAddr: bytes.Clone(l.mac),
		Removed:      removed,
		PortChanges:  l.portChanges,
	}
}

// reportIdentity sends one IdentityChanged for all noted changes. It puts that off while the kernel has more events queued,
// because changes often come in a burst, and each IdentityChanged makes the receiver list links, addresses and routes anew.
func (w *watcher) reportIdentity(ctx context.Context) error {
	if !w.identity.pending {
		return nil
	}
	w.identity.events++
	if w.identity.events < maxCoalesced && w.queued() {
		return nil
	}
	e := IdentityChanged{Index: w.identity.index}
	w.identity = changes{}
	return w.send(ctx, e)
}

// queued reports whether receive would return at once.
func (w *watcher) queued() bool {
	some, _ := queued(w.host.events) // an error, such as EINTR, counts as an empty queue, so no report is put off
	return some
}

// receive waits for one datagram of the kernel, and reports the events in it.
func (w *watcher) receive(ctx context.Context, buf []byte) error {
	w.loop.Wait()
	// With MSG_TRUNC n is the full length, even of a datagram larger than buf.
	n, from, err := w.host.events.Recvfrom(ctx, buf, unix.MSG_TRUNC)
	w.loop.Turn(watchdogPeriod)
	switch {
	case errors.Is(err, unix.ENOBUFS):
		return fmt.Errorf("%w: %w", errLost, err)
	case err != nil:
		return fmt.Errorf("receive rtnetlink events: %w", err)
	case n > len(buf):
		return fmt.Errorf("%w: a datagram of %d bytes is too long", errLost, n)
	}
	// Any process may send to a netlink socket, so ignore what does not come from the kernel, whose port is 0.
	if sa, ok := from.(*unix.SockaddrNetlink); !ok || sa.Pid != 0 {
		return nil
	}
	msgs, err := syscall.ParseNetlinkMessage(buf[:align(n)])
	if err != nil {
		return fmt.Errorf("%w: %w", errLost, err)
	}
	for _, m := range msgs {
		if err := w.report(ctx, m); err != nil {
			return err
		}
	}
	return nil
}

// report turns one message of the kernel into events, and notes the changes of identities for reportIdentity.
func (w *watcher) report(ctx context.Context, m syscall.NetlinkMessage) error {
	switch m.Header.Type {
	case unix.RTM_NEWLINK, unix.RTM_DELLINK:
		l, err := parseLink(m.Data)
		if err != nil {
			return fmt.Errorf("%w: %w", errLost, err)
		}
		if l.partial {
			return nil
		}
		return w.reportLink(ctx, l, m.Header.Type == unix.RTM_DELLINK)
	case unix.RTM_NEWADDR, unix.RTM_DELADDR:
		a, err := parseAddress(m.Data)
		if err != nil {
			return fmt.Errorf("%w: %w", errLost, err)
		}
		w.noteAddress(a)
		if m.Header.Type == unix.RTM_DELADDR {
			return w.send(ctx, AddressRemoved{Index: a.index, Addr: a.prefix.Addr()})
		}
		return w.reportForeign(ctx, a)
	case unix.RTM_NEWROUTE, unix.RTM_DELROUTE:
		r, err := parseRoute(m.Data)
		if err != nil {
			return fmt.Errorf("%w: %w", errLost, err)
		}
		w.noteRoute(r)
	}
	return nil
}

// noteAddress schedules an IdentityChanged if an added or removed address is one of the host's own.
func (w *watcher) noteAddress(a address) {
	switch {
	case a.own():
		// Identity.MACs includes the MAC of every link that has an address, so the identity of any link may have changed.
		w.identity.add(anyLink)
	case !a.floating() && perLink(a.prefix.Addr()):
		w.identity.add(a.index)
	}
}

// reportForeign sends an AddressForeign if an existing address has no lifetime, because this package always binds with a
// lifetime. It ignores the tag, because some kernels leave our tag on an address that another program replaces.
func (w *watcher) reportForeign(ctx context.Context, a address) error {
	if !a.permanent {
		return nil
	}
	return w.send(ctx, AddressForeign{Index: a.index, Addr: a.prefix.Addr()})
}

// noteRoute schedules an IdentityChanged if an added or removed route is a default route.
func (w *watcher) noteRoute(r route) {
	switch {
	case r.bits != 0:
	case len(r.hops) == 1:
		w.identity.add(r.hops[0].index)
	default:
		w.identity.add(anyLink)
	}
}

// resync reports the current state after events were lost.
func (w *watcher) resync(ctx context.Context, buf []byte) error {
	// Discard the queued events. They are older than the list of links that is read below, so reporting them afterwards would
	// bring back outdated states of the links.
	if err := drain(w.host.events, buf); err != nil {
		return err
	}
	if err := w.send(ctx, Resync{}); err != nil {
		return err
	}
	if err := w.reportLinks(ctx); err != nil {
		return err
	}
	w.identity.add(anyLink)
	addresses, err := w.host.addresses()
	if err != nil {
		return err
	}
	for _, a := range addresses {
		if err := w.reportForeign(ctx, a); err != nil {
			return err
		}
	}
	return nil
}

func (w *watcher) send(ctx context.Context, e Event) error {
	select {
	case w.events <- e:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

const (
	// anyLink is the index of an IdentityChanged that may concern several links.
	anyLink = 0

	// maxCoalesced limits how many events one IdentityChanged covers, so that a steady
	// stream of events cannot delay it for ever.
	maxCoalesced = 100
)

// changes collects the identity changes that are not reported yet.
type changes struct {
	pending bool
	index   int // of the only interface concerned, or anyLink
	events  int // datagrams received since the first change
}

func (c *changes) add(index int) {
	if c.pending && c.index != index {
		index = anyLink
	}
	c.pending = true
	c.index = index
}
