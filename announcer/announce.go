package announcer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/internal/latest"
	"github.com/consul-vip/consul-vip/internal/stack"
)

// An Announcement says which address to announce, and how often.
type Announcement struct {
	Addr netip.Addr

	// Schedule returns the current schedule. Announce calls it before every
	// announcement, so it may return a new one at any time. It must not block.
	Schedule func() Schedule

	// MayAnnounce reports whether a frame may still be sent. Announce calls it right
	// before every frame: after a pause of the process, timers are due before the
	// process has noticed what changed during the pause. It must not block. Nil:
	// every frame may be sent.
	MayAnnounce func() bool

	// To is the only station to tell. Nil: all of the segment.
	To net.HardwareAddr

	// MAC is where the address is. Nil: at the interface.
	MAC net.HardwareAddr

	// Form is which gratuitous ARP frames to send. It does not matter to IPv6.
	Form Form

	// Sent counts the announcements of which at least one frame was sent. Nil: nobody wants
	// to know.
	Sent *atomic.Uint64

	// Count is the number of announcements after which Announce returns nil; 0: there is
	// no end. With a Count, a frame that cannot be sent is an error.
	Count int
}

// A Form is a form of gratuitous ARP. Some devices learn from requests only, some from
// replies only.
type Form int

// The forms.
const (
	RequestAndReply Form = iota
	RequestOnly
	ReplyOnly
)

// A Schedule is the timing of periodic announcements, which follow the first five.
type Schedule struct {
	Interval time.Duration // between two announcements; more than 0
	Jitter   time.Duration // each interval differs by up to this much; at most Interval
}

func (s Schedule) check() error {
	if s.Interval <= 0 || s.Jitter < 0 || s.Jitter > s.Interval {
		return fmt.Errorf("impossible interval %s with jitter %s", s.Interval, s.Jitter)
	}
	return nil
}

// firstPauses are the pauses between the first announcements, which are sent at 0,
// 0.2, 1.1, 2.2 and 4.4 s. Linux ignores an update of a neighbour entry that has
// changed within the last second (locktime), so at least one has to come later.
var firstPauses = [...]time.Duration{
	200 * time.Millisecond,
	900 * time.Millisecond,
	1100 * time.Millisecond,
	2200 * time.Millisecond,
}

// unsentPause is the pause after one of the first announcements of which no frame was sent. It does not
// count: else all could be over before others have heard any.
const unsentPause = time.Second

// pause returns the pause after announcement number step. Jitter spreads the
// announcements of addresses that were taken over at the same time, over slots if it is
// longer than one.
func (s Schedule) pause(step int) time.Duration {
	if step < len(firstPauses) {
		return min(s.Interval, firstPauses[step])
	}
	shortest, longest := s.Interval-s.Jitter, s.Interval+s.Jitter
	if s.Jitter < latest.Slot {
		return shortest + rand.N(longest-shortest+1)
	}
	shortest += latest.Slot
	return latest.Align(time.Now(), shortest+rand.N(longest-shortest+1))
}

// Announce announces a.Addr by gratuitous ARP request and reply, or by unsolicited
// neighbor advertisement, until ctx ends: at once, four more times within 4.4 s, and then
// once every interval. No pause is longer than an interval. A receive from again starts
// over; again may be nil. Frames that MayAnnounce forbids are dropped, frames that cannot be
// sent are dropped and logged. With [Options.Budget], the pauses grow as far as the budget needs.
//
// Announce returns nil when ctx ends and ErrClosed when the Wire ends. The error wraps
// ErrUnsupportedFamily for an address of another family; a schedule that makes no sense is
// an error too. No frame is sent after Announce has returned.
func (w *Wire) Announce(ctx context.Context, a Announcement, again <-chan struct{}) error {
	addr, err := w.supported(a.Addr)
	if err != nil {
		return err
	}
	a.Addr = addr
	for step, left := 0, a.Count; ; {
		schedule := a.Schedule()
		if err := schedule.check(); err != nil {
			return fmt.Errorf("announce %s: %w", addr, err)
		}
		var sent bool
		stack.Borrow(func() { sent, err = w.announceOnce(ctx, a, step, again) })
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, errInterrupted):
			step = 0
			continue
		case err != nil && (a.Count > 0 || !errors.Is(err, ErrNotSent)):
			return err
		}
		if left--; left == 0 {
			return nil
		}
		pause, next := schedule.pause(step), min(step+1, len(firstPauses)) // all periodic ones have the same rank
		if !sent && step < len(firstPauses) {
			pause, next = min(schedule.Interval, unsentPause), step
		}
		select {
		case <-ctx.Done():
			return nil
		case _, open := <-again:
			if step = 0; !open {
				again = nil // a closed channel starts over once
			}
		case <-time.After(pause):
			step = next
		}
	}
}

// announceOnce sends the frames of announcement number step, also if one of them cannot
// be sent. It reports whether any was.
func (w *Wire) announceOnce(ctx context.Context, a Announcement, step int, again <-chan struct{}) (sent bool, unsent error) {
	ctx, end, err := w.reserveAnnouncement(ctx, &a, step, again)
	if err != nil {
		return false, err
	}
	defer end()
	var from net.HardwareAddr // of all; it may change between two frames
	var all []Outbound
	frames := func(own net.HardwareAddr) []Outbound {
		if a.MAC != nil {
			own = a.MAC
		}
		if all == nil || !bytes.Equal(own, from) {
			from, all = own, w.protocol.announcements(own, a.Addr, a.Form, w.router())
		}
		return all
	}
	n := len(frames(*w.mac.Load()))
	defer func() {
		if sent && a.Sent != nil {
			a.Sent.Add(1)
		}
	}()
	for i := range n {
		encoded := false
		err := w.transmitIf(ctx, step*n+i, a.MayAnnounce, func(own net.HardwareAddr) Outbound {
			encoded = true
			frame := frames(own)[i]
			if a.To != nil {
				frame.To = a.To
			}
			return frame
		})
		switch {
		case errors.Is(err, ErrNotSent):
			unsent = err
		case err != nil:
			return sent, err
		}
		sent = sent || encoded && err == nil // else MayAnnounce has forbidden it
	}
	return sent, unsent
}
