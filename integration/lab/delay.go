package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
)

// ErrNoTaps means that this process may not make tap devices.
var ErrNoTaps = errors.New("no tap devices")

// mostDelayed is how many frames can be under way in each direction.
const mostDelayed = 4096

// delayLine is a long cable: two taps in the switch's namespace, between which this process carries the frames. Not every
// kernel has netem.
type delayLine struct {
	segment  *segment
	port     netlink.Link    // of the host
	stub     *netlink.Bridge // joins that port to the first tap
	taps     []*os.File
	carrying sync.WaitGroup
}

// Delay moves the host away from the switch of the floating addresses, so that its answers take this much longer.
func (h *Host) Delay(ctx context.Context, roundTrip time.Duration) (undo func() error, err error) {
	d := &delayLine{segment: h.segment}
	d.port, err = h.portOf(serviceInterface)
	if err != nil {
		return nil, err
	}
	d.stub, err = h.segment.addBridge("to-" + d.port.Attrs().Name)
	if err != nil {
		return nil, err
	}
	err = errors.Join(d.addTap(ctx, "far-", d.stub), d.addTap(ctx, "near-", h.segment.bridge))
	if err == nil {
		d.carry(d.taps[0], d.taps[1], roundTrip/2)
		d.carry(d.taps[1], d.taps[0], roundTrip/2)
		err = h.segment.wireNl.LinkSetMaster(d.port, d.stub)
	}
	if err != nil {
		return nil, errors.Join(err, d.close())
	}
	return d.close, nil
}

// addTap adds a tap to a bridge, and waits until the bridge can use it.
func (d *delayLine) addTap(ctx context.Context, prefix string, bridge *netlink.Bridge) error {
	nl := d.segment.wireNl
	tap := &netlink.Tuntap{LinkAttrs: netlink.NewLinkAttrs(), Mode: netlink.TUNTAP_MODE_TAP, Flags: netlink.TUNTAP_NO_PI, Queues: 1, NonPersist: true}
	tap.Name = prefix + d.port.Attrs().Name
	if err := d.segment.wire.do(func() error { return nl.LinkAdd(tap) }); err != nil {
		return fmt.Errorf("%w: %w", ErrNoTaps, err)
	}
	d.taps = append(d.taps, tap.Fds...)
	if err := errors.Join(nl.LinkSetMaster(tap, bridge), nl.LinkSetUp(tap)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, portTimeout)
	defer cancel()
	return Await(ctx, func() error { return operational(nl, bridge.Name) })
}

// carry passes each frame on after a delay, until the taps are closed.
func (d *delayLine) carry(from, to *os.File, delay time.Duration) {
	type delayed struct {
		frame []byte
		due   time.Time
	}
	underWay := make(chan delayed, mostDelayed)
	d.carrying.Go(func() {
		defer close(underWay)
		for {
			frame := make([]byte, 2048)
			n, err := from.Read(frame)
			if err != nil {
				return
			}
			underWay <- delayed{frame[:n], time.Now().Add(delay)}
		}
	})
	d.carrying.Go(func() {
		for f := range underWay {
			time.Sleep(time.Until(f.due))
			_, _ = to.Write(f.frame)
		}
	})
}

// close connects the host to the switch again.
func (d *delayLine) close() error {
	defer d.carrying.Wait()
	err := d.segment.wireNl.LinkSetMaster(d.port, d.segment.bridge)
	for _, tap := range d.taps {
		err = errors.Join(err, tap.Close())
	}
	return errors.Join(err, d.segment.wireNl.LinkDel(d.stub))
}
