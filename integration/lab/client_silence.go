package lab

import (
	"net"
	"time"
)

// Silence is what a client has seen since its newest answer.
type Silence struct {
	After    string    // the host that gave that answer, named as in Reign; "" if none has answered yet
	Requests int       // sent since the answered one
	Since    time.Time // when the first of them was sent
}

// Silence returns the present silence. Unlike the age of an answer, it does not grow while the
// client itself does not run.
func (c *Client) Silence() Silence {
	c.mu.Lock()
	defer c.mu.Unlock()
	var s Silence
	unanswered := c.requests
	if len(c.order) > 0 {
		seq := c.order[len(c.order)-1]
		s.After, unanswered = c.clients.segment.nameOf(net.HardwareAddr(c.requests[seq].mac[:])), c.requests[seq+1:]
	}
	s.Requests = len(unanswered)
	if s.Requests > 0 {
		s.Since = unanswered[0].sent
	}
	return s
}
