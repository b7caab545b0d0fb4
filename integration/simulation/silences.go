package simulation

import (
	"maps"
	"net"
	"net/netip"
	"time"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// So many unanswered probes in a row let a member end its back-off.
const (
	silentProgram = 6   // on a host of the cluster, whose agent can say that it has let go
	silentMachine = 100 // outside the cluster: those of 5 s
)

// silences records when a host has asked a stranger in vain. The network's mutex guards it.
type silences struct {
	strangers map[netip.Addr]mac // of the addresses whose records say contested
	outside   map[mac]bool       // the machines that are no hosts of the cluster
	misses    map[question]int
	latest    map[[2]mac]time.Time // by host and stranger
}

// question is that of a host for an address.
type question struct {
	host mac
	addr netip.Addr
}

func newSilences() silences {
	return silences{map[netip.Addr]mac{}, map[mac]bool{}, map[question]int{}, map[[2]mac]time.Time{}}
}

// follow notes the latest record of an address.
func (s *silences) follow(addr netip.Addr, r kv.Record) {
	delete(s.strangers, addr)
	if r.State != kv.RecordContested {
		maps.DeleteFunc(s.misses, func(q question, _ int) bool { return q.addr == addr })
	} else if stranger, err := net.ParseMAC(r.Contested.MAC); err == nil {
		s.strangers[addr] = mac(stranger)
	}
}

// sent notes a frame of a process, whether or not it leaves the host.
func (s *silences) sent(f *frame) {
	if stranger, contested := s.strangers[f.target]; contested && f.operation == opRequest && f.to == stranger {
		q := question{f.from, f.target}
		s.misses[q]++
		if s.misses[q] >= silentMachine || s.misses[q] >= silentProgram && !s.outside[stranger] {
			s.latest[[2]mac{f.from, stranger}] = time.Now()
		}
	}
}

// received notes a frame that has reached a host's process.
func (s *silences) received(host mac, f *frame) {
	if stranger, contested := s.strangers[f.sender]; contested && f.from == stranger {
		delete(s.misses, question{host, f.sender})
	}
}

// since reports whether a host has found the stranger of an address silent since a time. That may have been for another address.
func (s *silences) since(host mac, addr netip.Addr, t time.Time) bool {
	return s.latest[[2]mac{host, s.strangers[addr]}].After(t)
}
