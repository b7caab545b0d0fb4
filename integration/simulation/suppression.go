package simulation

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"
)

// suppression is what a switch withholds, as a rule to spare the segment broadcasts.
type suppression int

const (
	floods suppression = iota
	// dropsProbes floods neither probes nor announcements, as neigh_suppress does in Linux. With IPv6 that includes the
	// answer to any probe without a source address, because it goes to all nodes.
	dropsProbes
	// answersProbes answers each broadcast request from a table that it learns from all frames, and floods only requests
	// for other addresses (RFC 9161, section 3.3). The entries of hosts outlast the cluster.
	answersProbes
	// filtersSources drops all frames from 0.0.0.0 and ::, also those to one MAC, as the port security of hypervisors does.
	filtersSources
)

// dropsBroadcastProbes reports whether a probe reaches only the hosts whose MACs the sender knows.
func (s suppression) dropsBroadcastProbes() bool { return s == dropsProbes || s == filtersSources }

// forgetsStranger is how long a switch answers for a machine outside the cluster after its last frame. Real ones take
// minutes, in which the same happens.
const forgetsStranger = 10 * time.Second

// An entry is what a switch that answers has learned of an address.
type entry struct {
	mac      mac
	stranger bool
	learned  time.Duration
}

// lookUp returns the entry of an address, unless the switch has forgotten it.
func (s *segment) lookUp(addr netip.Addr) (e entry, found bool) {
	e, found = s.table[addr]
	if e.stranger && s.net.log.elapsed()-e.learned > forgetsStranger {
		return entry{}, false
	}
	return e, found
}

// suppresses reports whether the switch keeps a frame from its receivers. It may answer in their place.
func (s *segment) suppresses(f *frame) bool {
	switch s.suppression {
	case dropsProbes:
		return f.to.isGroup() && (f.probes() || f.announces())
	case filtersSources:
		return f.probes()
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
		ofHost := slices.ContainsFunc(s.net.kernels, func(k *kernel) bool { return k.mac == f.senderMAC })
		s.table[f.sender] = entry{mac: f.senderMAC, stranger: !ofHost && !s.net.isOwn(f.sender), learned: s.net.log.elapsed()}
	}
	e, found := s.lookUp(f.target)
	known := e.mac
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

// drawSuppression draws the switch of a cluster.
func drawSuppression(seed uint64) suppression {
	return pick(rand.New(rand.NewPCG(seed, 60)), floods, floods, floods, filtersSources, dropsProbes, answersProbes)
}

// behind puts a cluster that has not started behind a switch.
func (c *cluster) behind(s suppression) *cluster {
	c.net.segment.suppression, c.net.segment.table = s, map[netip.Addr]entry{}
	return c
}
