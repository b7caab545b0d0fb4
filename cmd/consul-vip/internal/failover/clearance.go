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
	// suspectProbes replace holderProbes if a member has lately said that it serves: its answers may be late.
	suspectProbes = 100
)

// A Clearance is the time in which the holder of the lock may take the address over: no member serves it without the lock,
// none bids, and Consul answers.
type Clearance struct {
	// Context ends with the clearance.
	Context context.Context

	deputy   *Deputy
	previous []announcer.Host // the takeover waits for these itself
	handover bool             // the previous owner has passed the lock on
	signals  link.SignalListener
	claims   link.Listener
	end      context.CancelFunc
	repeats  sync.WaitGroup

	mu     sync.Mutex    // guards the following field
	probed time.Duration // when the last signal was sent
}

// AwaitClearance waits until the holder of the lock may take the address over from the previous owners. While another member
// serves, it has the lock transferred there, or else asks that member to give way. waits is called if that takes time.
// It returns nil if ctx ends, or Consul does not answer. Close the Clearance.
func AwaitClearance(ctx context.Context, d *Deputy, previous []announcer.Host, handover bool, waits func()) *Clearance {
	c := &Clearance{deputy: d, previous: previous, handover: handover, signals: d.link.Wire.Signals(d.addr), claims: d.link.Wire.Listen(d.addr)}
	c.Context, c.end = context.WithCancel(ctx)
	defer d.address.ServedBy("")
	for began := time.Now(); ; {
		server, served := c.ask()
		if !served && c.Context.Err() == nil {
			c.repeats.Go(c.repeat)
			return c
		}
		waits()
		d.address.ServedBy(server.node)
		if !c.confirmed() {
			c.Close()
			return nil
		}
		if time.Since(began) > rejoinTime(server, d.address.Standing().Fit) {
			_ = d.send(c.Context, signal{kind: giveWay})
		}
		c.awaitStopped()
	}
}

// Valid reports whether the other members still refrain from bidding.
func (c *Clearance) Valid() bool {
	now := c.deputy.locks.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.Context.Err() == nil && now-c.probed < holderValid
}

// Close ends the clearance.
func (c *Clearance) Close() {
	c.end()
	c.repeats.Wait()
	c.signals.Close()
	c.claims.Close()
}

// ask asks whether another member serves the address. server has a name only if it says that it does.
func (c *Clearance) ask() (server station, served bool) {
	d, began, needed := c.deputy, time.Now(), holderProbes
	known, suspected := d.standIn()
	if suspected {
		needed = suspectProbes
	}
	for sent := 0; sent < needed && !served && c.Context.Err() == nil; sent++ {
		continues, err := c.probe()
		time.Sleep(holderSpacing)
		if !d.link.Wire.CatchUp(c.Context, d.addr) || !continues { // after a pause, others may have bid
			sent = 0
		}
		server, served = c.opposed(began)
		served = served || (suspected && err != nil)
	}
	if served && server.node == "" {
		server = known
	}
	return server, served
}

// probe sends a signal, and reports whether the one before is still valid.
func (c *Clearance) probe() (continues bool, err error) {
	continues = c.Valid()
	now := c.deputy.locks.Now()
	err = c.deputy.send(c.Context, signal{kind: holding})
	c.mu.Lock()
	defer c.mu.Unlock()
	c.probed = now
	return continues, err
}

// opposed reads the frames that have arrived, and reports whether a member has served the address since a time.
func (c *Clearance) opposed(since time.Time) (server station, served bool) {
	for {
		select {
		case h := <-c.signals.C():
			if from := c.deputy.heard(h); from.kind == serving && !from.at.Before(since) {
				return from, true
			}
		case claim := <-c.claims.Claims():
			served = served || (!claim.Received.Before(since) && c.isUnexpected(claim.MAC))
		default:
			return station{}, served
		}
	}
}

// isUnexpected reports whether a MAC is that of a member that serves without the lock, or is no previous owner.
func (c *Clearance) isUnexpected(mac net.HardwareAddr) bool {
	d := c.deputy
	previous := slices.ContainsFunc(c.previous, func(h announcer.Host) bool { return h.Has(mac) })
	if last, ok := d.standIn(); ok && slices.Equal(last.mac, mac) {
		return !previous || !c.handover // one that hands over has had the lock since its signal
	}
	return !previous && d.identify(mac).node != ""
}

// awaitStopped waits for holderInterval, or until a server says that it has stopped.
func (c *Clearance) awaitStopped() {
	for over := time.After(holderInterval); ; {
		select {
		case h := <-c.signals.C():
			if decode(h.Signal).kind == stopped {
				return
			}
		case <-over:
			return
		case <-c.Context.Done():
			return
		}
	}
}

// repeat keeps the other members from bidding, and ends the clearance if one serves all the same, or Consul is lost.
func (c *Clearance) repeat() {
	defer c.end()
	locks, since := c.deputy.locks, time.Now()
	expired, cancel := context.WithCancel(c.Context)
	cancel() // the answers are read at the next round
	for asked := locks.Now(); clock.Sleep(c.Context, holderInterval); {
		_, served := c.opposed(since)
		if continues, _ := c.probe(); served || !continues {
			return
		}
		switch now := locks.Now(); {
		case now < asked:
		case locks.Answers(expired, asked):
			asked = now.Truncate(interval) + interval // the same question for all addresses
		case now > asked+interval:
			return
		}
	}
}

func (c *Clearance) confirmed() bool {
	ctx, cancel := context.WithTimeout(c.Context, interval)
	defer cancel()
	return c.deputy.address.Confirm(ctx)
}
