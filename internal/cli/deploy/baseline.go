package deploy

// What a new agent is compared with. That is usually its host's member key from before the update, but a run that was killed may
// have spoilt that key.

import (
	"maps"
	"slices"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// abandonedOn reports whether a client runs the held copy of an update that was abandoned. Its member key may then show the
// harm of that update, and not what the host is able to do.
func (s *survey) abandonedOn(c client) bool {
	return c.hasAgent() && s.versions.held(c.alloc.JobVersion) && !s.works
}

// untouched returns the members that no abandoned update has reached.
func (s *survey) untouched() (members []kv.Member) {
	for _, c := range s.clients {
		if name := c.member(s.keys); name != "" && c.hasAgent() && !s.abandonedOn(c) {
			members = append(members, s.keys.Members[name])
		}
	}
	return members
}

// allAbandoned reports whether an abandoned update has reached all agents, so that nothing shows what worked before it.
func (s *survey) allAbandoned() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(s.clients)), s.abandonedOn) && s.untouched() == nil
}

// baseline returns the member key with which a client's new agent is compared. After an abandoned update, the client must also be
// able to take what all other hosts can. A revert demands only that, because it takes back the addresses of that update too.
func (s *survey) baseline(c client, reverting bool) kv.Member {
	own := s.keys.Members[c.member(s.keys)]
	if before, known := s.clients[c.id]; !known || !s.abandonedOn(before) {
		return own
	}
	able := map[string]int{}
	if !reverting {
		maps.Copy(able, own.VIPs)
	}
	maps.Copy(able, fitOnAll(s.untouched()))
	own.VIPs = able
	return own
}

// fitOnAll returns the addresses for which each of some members is fit, with the priorities of the first.
func fitOnAll(members []kv.Member) map[string]int {
	if members == nil {
		return nil
	}
	able := maps.Clone(members[0].VIPs)
	maps.DeleteFunc(able, func(name string, _ int) bool {
		return slices.ContainsFunc(members, func(m kv.Member) bool {
			_, contends := m.VIPs[name]
			return !contends || m.IsUnfit(name)
		})
	})
	return able
}
