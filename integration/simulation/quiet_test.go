package simulation

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// TestHundredMembersAtRest counts how often three agents read the keys of a hundred members, and then stops the owner.
func TestHundredMembersAtRest(t *testing.T) {
	inVariants(t, 1, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, shippedConfig(), 3)
		s.perform(func() {
			for i := len(s.hosts); i < 100; i++ {
				m := kv.Member{Node: fmt.Sprint("far", i), Ineligible: map[string][]string{"no interface": {s.addr.String()}}}
				session, err := s.consul.CreateSession(simconsul.Session{Node: s.hosts[0].name})
				assert.NoError(t, err)
				assert.NoError(t, s.consul.Acquire(s.keys.Member(m.Node), string(m.Encode()), session))
				defer func() { assert.NoError(t, s.consul.DestroySession(session)) }()
			}
			time.Sleep(5 * sec)
			var lists atomic.Int32
			for _, h := range s.hosts {
				h.consul.SetFate(func(q simconsul.Request) simconsul.Fate {
					if q.Query.Has("recurse") {
						lists.Add(1)
					}
					return simconsul.Fate{}
				})
			}
			time.Sleep(time.Minute)
			assert.EqualValues(t, 2*len(s.hosts), lists.Load(), "lists in a minute")

			gap := s.watchGap(s.addr)
			defer s.stopProcess(s.owner())()
			time.Sleep(5 * sec)
			assert.Less(t, gap(), 50*ms, "it was no handover")
		})
	})
}
