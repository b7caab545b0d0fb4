package lease

import (
	"time"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// pendingTransfer is a transfer that waits for its delay. It belongs to one goroutine.
type pendingTransfer struct {
	kv.Transfer
	since time.Time
	timer *time.Timer // runs while there is a transfer that is not due
	due   bool        // the delay is over
}

func stoppedTimer() *time.Timer {
	t := time.NewTimer(time.Hour)
	t.Stop()
	return t
}

// update starts, restarts or stops the wait, according to the transfer that the keys ask for now.
func (p *pendingTransfer) update(t kv.Transfer) {
	switch {
	case t.Reason == nil:
		p.timer.Stop()
		p.due = false
	case !t.Equal(p.Transfer):
		p.since = time.Now()
		p.due = p.due && t.Delay == 0
		if !p.due { // otherwise only the successor has changed
			p.timer.Reset(t.Delay)
		}
	case t.Delay != p.Delay:
		left := t.Delay - time.Since(p.since)
		p.due = p.due && left <= 0
		if !p.due {
			p.timer.Reset(left)
		}
	}
	p.Transfer = t
}

func (p *pendingTransfer) left() time.Duration { return p.Delay - time.Since(p.since) }
