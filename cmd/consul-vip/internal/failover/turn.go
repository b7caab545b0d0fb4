package failover

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/link"
	"github.com/consul-vip/consul-vip/internal/clock"
)

const (
	// The holder of a lock sends holderProbes signals, holderSpacing apart, before it takes over. It repeats one every
	// holderInterval, well within holderQuiet, and relies on the last one for holderValid.
	holderProbes   = 6
	holderSpacing  = time.Millisecond
	holderInterval = 200 * time.Millisecond
	holderValid    = 3 * holderQuiet / 4
	// rejoinTime is how long a server has to create a session, so that the lock can be transferred to it.
	rejoinTime = 15 * time.Second
)

// A Turn is the time in which the holder of the lock may take the address over: no member serves it without the lock,
// none bids, and Consul answers.
type Turn struct {
	// Context ends with the turn.
	Context context.Context

	deputy   *Deputy
	previous []announcer.Host // the takeover waits for these itself
	signals  link.SignalListener
	claims   link.Listener
	end      context.CancelFunc
	repeats  sync.WaitGroup

	mu     sync.Mutex    // guards the following field
	probed time.Duration // when the last signal was sent
}

// AwaitTurn waits until the holder of the lock may take the address over from the previous owners. While another member
// serves, it has the lock transferred there, or else asks that member to give way. waits is called if that takes time.
// It returns nil if ctx ends, or Consul does not answer. Close the Turn.
func (d *Deputy) AwaitTurn(ctx context.Context, previous []announcer.Host, waits func()) *Turn {
	t := &Turn{deputy: d, previous: previous, signals: d.link.Wire.Signals(d.addr), claims: d.link.Wire.Listen(d.addr)}
	t.Context, t.end = context.WithCancel(ctx)
	defer d.address.ServedBy("")
	for began := time.Now(); ; {
		server, served := t.canvass()
		if !served && t.Context.Err() == nil {
			t.repeats.Go(t.repeat)
			return t
		}
		waits()
		d.address.ServedBy(server.node)
		if !t.confirmed() {
			t.Close()
			return nil
		}
		if time.Since(began) > rejoinTime {
			_ = d.send(t.Context, signal{kind: giveWay})
		}
		t.awaitStopped()
	}
}

// Valid reports whether the other members still refrain from bidding.
func (t *Turn) Valid() bool {
	now := t.deputy.locks.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.Context.Err() == nil && now-t.probed < holderValid
}

// Close ends the turn.
func (t *Turn) Close() {
	t.end()
	t.repeats.Wait()
	t.signals.Close()
	t.claims.Close()
}

// canvass asks whether another member serves the address. server has a name only if it says that it does.
func (t *Turn) canvass() (server station, served bool) {
	began := time.Now()
	for sent := 0; sent < holderProbes && !served && t.Context.Err() == nil; sent++ {
		if !t.probe() { // after a pause, others may have bid
			sent = 0
		}
		time.Sleep(holderSpacing)
		t.deputy.link.Wire.CatchUp(t.Context, t.deputy.addr)
		server, served = t.opposed(began)
	}
	if last := t.deputy.server.Load(); last != nil && last.kind == serving && served && t.deputy.ServedElsewhere() {
		server = *last
	}
	return server, served
}

// probe sends a signal, and reports whether the one before is still valid. If none can be sent, the takeover finds out.
func (t *Turn) probe() (continues bool) {
	continues = t.Valid()
	now := t.deputy.locks.Now()
	_ = t.deputy.send(t.Context, signal{kind: holding})
	t.mu.Lock()
	defer t.mu.Unlock()
	t.probed = now
	return continues
}

// opposed reads the frames that have arrived, and reports whether a member has served the address since a time.
func (t *Turn) opposed(since time.Time) (server station, served bool) {
	for {
		select {
		case h := <-t.signals.C():
			if from := t.deputy.heard(h); from.kind == serving && !from.at.Before(since) {
				return from, true
			}
		case c := <-t.claims.Claims():
			served = served || (!c.Received.Before(since) && t.isUnexpected(c.MAC))
		default:
			return station{}, served
		}
	}
}

// isUnexpected reports whether a MAC is that of a member that serves without the lock, or is no previous owner.
func (t *Turn) isUnexpected(mac net.HardwareAddr) bool {
	d := t.deputy
	if last := d.server.Load(); last != nil && last.kind == serving && d.ServedElsewhere() && slices.Equal(last.mac, mac) {
		return true
	}
	return d.identify(mac).node != "" && !slices.ContainsFunc(t.previous, func(h announcer.Host) bool { return h.Has(mac) })
}

// awaitStopped waits for holderInterval, or until a server says that it has stopped.
func (t *Turn) awaitStopped() {
	for over := time.After(holderInterval); ; {
		select {
		case h := <-t.signals.C():
			if decode(h.Signal).kind == stopped {
				return
			}
		case <-over:
			return
		case <-t.Context.Done():
			return
		}
	}
}

// repeat keeps the other members from bidding, and ends the turn if one serves all the same, or Consul is lost.
func (t *Turn) repeat() {
	defer t.end()
	for since := time.Now(); clock.Sleep(t.Context, holderInterval); {
		if _, served := t.opposed(since); served || !t.probe() {
			return
		}
		if failing, _ := t.deputy.locks.Outage(); failing && t.deputy.withoutConsul(t.Context) {
			return
		}
	}
}

func (t *Turn) confirmed() bool {
	ctx, cancel := context.WithTimeout(t.Context, interval)
	defer cancel()
	return t.deputy.address.Confirm(ctx)
}
