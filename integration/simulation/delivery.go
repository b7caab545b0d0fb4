package simulation

import (
	"container/heap"
	"time"
)

// delivery is a frame on its way to one receiver.
type delivery struct {
	at     time.Time
	number int
	frame  *frame
	to     station
	queued bool // it has passed the switch, and waits at the receiver's port
}

// deliveries is a heap, the first to arrive first.
type deliveries []delivery

func (d deliveries) Len() int      { return len(d) }
func (d deliveries) Swap(i, j int) { d[i], d[j] = d[j], d[i] }
func (d *deliveries) Push(x any)   { *d = append(*d, x.(delivery)) }

func (d deliveries) Less(i, j int) bool {
	if d[i].at.Equal(d[j].at) {
		return d[i].number < d[j].number
	}
	return d[i].at.Before(d[j].at)
}

func (d *deliveries) Pop() any {
	last := len(*d) - 1
	popped := (*d)[last]
	*d = (*d)[:last]
	return popped
}

// schedule puts a frame on its way.
func (s *segment) schedule(d delivery) {
	s.sent++
	d.number = s.sent
	heap.Push(&s.underWay, d)
	if s.underWay[0].number == s.sent {
		s.next.Reset(time.Until(d.at))
	}
}

// deliver delivers frames until stop closes. One goroutine does that for all of them: to
// start one for each would be much of the work of the simulation.
func (s *segment) deliver(stop <-chan struct{}) {
	for {
		select {
		case <-s.next.C:
			s.deliverDue()
		case <-stop:
			return
		}
	}
}

// deliverDue delivers the frames that arrive now.
func (s *segment) deliverDue() {
	s.net.mu.Lock()
	defer s.net.mu.Unlock()
	now := time.Now()
	for len(s.underWay) > 0 && !s.underWay[0].at.After(now) {
		s.arrive(heap.Pop(&s.underWay).(delivery))
	}
	if len(s.underWay) > 0 {
		s.next.Reset(s.underWay[0].at.Sub(now))
	}
}

// arrive passes a frame to its receiver, or to the queue of that port.
func (s *segment) arrive(d delivery) {
	switch to := d.to.address(); {
	case !d.to.listening(), !d.queued && !s.connected(d.frame.from, to):
	case !d.queued && s.slow[to] != nil:
		d.at, d.queued = s.slow[to].in.pass(time.Now()), true
		s.schedule(d)
	default:
		d.to.receive(d.frame)
	}
}
