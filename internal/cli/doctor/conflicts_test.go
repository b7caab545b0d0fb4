package doctor

import (
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/announcer"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
	"github.com/consul-vip/consul-vip/netif"
)

func TestConflicts(t *testing.T) {
	answeredBy := func(hosts ...byte) func(*Facts) {
		return func(f *Facts) {
			beside := member(3)
			beside.Ineligible = map[string][]string{new(netif.ForeignError).Error(): {vip4}}
			f.join(member(1, vip4), member(2, vip4), beside)
			f.Owned = []Owned{{Addr: ip(vip4)}}
			for _, h := range hosts {
				f.Owned[0].Answers = append(f.Owned[0].Answers, announcer.Answer{MAC: net.HardwareAddr{2, 0, 0, 0, 0, h}})
			}
		}
	}
	expect(t, "conflicts", map[string]situation{
		"nobody":             {answeredBy(), OK, vip4},
		"the next owner":     {answeredBy(2), OK, vip4},
		"no member":          {answeredBy(2, 9), Problem, "MAC 02:00:00:00:00:09 also answers for " + vip4},
		"a member's program": {answeredBy(3), Problem, "another program on h3"},
		"too many":           {func(f *Facts) { f.Owned = []Owned{{Addr: ip(vip4), Err: errNoTime}} }, Skipped, "consul-vip probe"},
	})
}

func TestOnlyASettledOwnerProbes(t *testing.T) {
	lock := func(state leasestate.RecordState, node, session string) func(*Facts) {
		return func(f *Facts) {
			f.Keys.Locks[vip4] = leasestate.Lock{Session: session, Record: leasestate.Record{State: state, Node: node, Session: session}}
		}
	}
	for name, change := range map[string]func(*Facts){
		"not bound":       func(f *Facts) { f.Links[0].Bound = nil },
		"another program": func(f *Facts) { f.Links[0].Foreign = f.Links[0].Bound },
		"a handover":      lock(leasestate.RecordHandover, "h1", "s1"),
		"another owner":   lock(leasestate.RecordHeld, "h2", "s2"),
		"no Consul":       func(f *Facts) { f.Keys = nil },
		"hidden members":  func(f *Facts) { f.Keys.Filtered = true },
	} {
		f := healthy()
		f.Links[0].Bound = []netip.Addr{ip(vip4)}
		lock(leasestate.RecordHeld, "h1", "s1")(f)
		assert.Len(t, f.ownedOn(f.Links[0], announcer.IPv4), 1)
		change(f)
		assert.Empty(t, f.ownedOn(f.Links[0], announcer.IPv4), name)
	}
}
