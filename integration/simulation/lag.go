package simulation

import "time"

// A lag is how long the frames of one station take longer than those of an idle segment, in each direction. A distant
// station has both. A transfer that fills the queue of its port causes one.
type lag struct{ out, in time.Duration }

func (l lag) roundTrip() time.Duration { return l.out + l.in }

// slowPort is the port of a station that has had a lag.
type slowPort struct{ out, in queue }

// A queue holds each frame for a time. It keeps their order, also when that time gets shorter.
type queue struct {
	wait time.Duration
	last time.Time // when the latest frame leaves
}

// pass returns when a frame leaves that enters at a time.
func (q *queue) pass(enters time.Time) time.Time {
	if leaves := enters.Add(q.wait); leaves.After(q.last) {
		q.last = leaves
	}
	return q.last
}

// setLag gives a station a lag, from the next frame on.
func (s *segment) setLag(station mac, l lag) {
	if s.slow[station] == nil {
		s.slow[station] = &slowPort{}
	}
	s.slow[station].out.wait, s.slow[station].in.wait = l.out, l.in
	s.net.log.add(sourceWire, "the frames of %s wait %s, and those for it %s", station, l.out, l.in)
}

// addLag adds to the lag of a station.
func (s *segment) addLag(station mac, l lag) {
	if p := s.slow[station]; p != nil {
		l = lag{l.out + p.out.wait, l.in + p.in.wait}
	}
	s.setLag(station, l)
}

// leaves returns when a frame that a station sends now reaches the switch.
func (s *segment) leaves(from mac) time.Time {
	if p := s.slow[from]; p != nil {
		return p.out.pass(time.Now())
	}
	return time.Now()
}
