package simulation

import (
	"math/rand/v2"
	"net/netip"
)

// suppression is what a switch does to spare the segment broadcasts. Frames to one MAC always pass.
type suppression int

const (
	floods suppression = iota
	// dropsProbes floods neither probes nor announcements, as neigh_suppress does in Linux. With IPv6 that includes the
	// answer to any probe without a source address, because it goes to all nodes.
	dropsProbes
	// answersProbes answers each broadcast request from a table that it learns from all frames, and floods only requests
	// for other addresses (RFC 9161, section 3.3). Entries outlast the cluster.
	answersProbes
)

// suppresses reports whether the switch keeps a frame from its receivers. It may answer in their place.
func (s *segment) suppresses(f *frame) bool {
	switch s.suppression {
	case dropsProbes:
		return f.to.isGroup() && (f.probes() || f.announces())
	case answersProbes:
		return s.answersFromTable(f)
	}
	return false
}

// answersFromTable learns from a frame, and reports whether it asks everybody for an address that the switch knows.
func (s *segment) answersFromTable(f *frame) bool {
	if f.isPing() {
		return false
	}
	if !f.probes() {
		s.table[f.sender] = f.senderMAC
	}
	known, found := s.table[f.target]
	if !found || !f.to.isGroup() || f.operation != opRequest || f.announces() {
		return false
	}
	for _, asker := range s.stations {
		if asker.address() == f.from && known != f.from {
			s.net.log.add(sourceWire, "the switch answers: %s", f.answerBy(known))
			s.deliverLater(f.answerBy(known), asker)
		}
	}
	return true
}

// drawSuppression draws the switch of a cluster. Only failover has to cope with any.
func (c *cluster) drawSuppression(seed uint64) suppression {
	if len(c.failingOver()) == 0 {
		return floods
	}
	return pick(rand.New(rand.NewPCG(seed, 60)), floods, floods, floods, floods, dropsProbes, answersProbes)
}

// behind puts a cluster that has not started behind a switch.
func (c *cluster) behind(s suppression) *cluster {
	c.net.segment.suppression, c.net.segment.table = s, map[netip.Addr]mac{}
	return c
}
