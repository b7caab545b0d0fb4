package kv

import (
	"fmt"
	"slices"
)

// NoFailover returns why the members must not take a lock's address over without Consul, or nil if they may. The mode
// counts only if every member that is configured for the lock has published it.
func (s *State) NoFailover(lock string) error {
	for _, i := range s.Interests(lock) {
		switch m := s.Members[i.Node]; {
		case !m.failsOver(lock):
			return fmt.Errorf("%s has another on_outage", i.Node)
		case m.FailoverOff != "":
			return fmt.Errorf("%s: %s", i.Node, m.FailoverOff)
		}
	}
	return nil
}

// MayStandIn reports whether any member or former member would take a lock's address over without Consul.
func (s *State) MayStandIn(lock string) bool {
	for _, m := range s.Members {
		if m.failsOver(lock) && m.FailoverOff == "" {
			return true
		}
	}
	for _, f := range s.Former {
		if f.Member.failsOver(lock) && f.Member.FailoverOff == "" {
			return true
		}
	}
	return false
}

func (m Member) failsOver(lock string) bool {
	_, found := slices.BinarySearch(m.Failover, lock)
	return found
}

// failoverRemark tells people why on_outage = "failover" has no effect although a member asks for it.
func (s *State) failoverRemark(lock string) string {
	if !slices.ContainsFunc(s.Interests(lock), func(i Interest) bool { return s.Members[i.Node].failsOver(lock) }) {
		return ""
	}
	if err := s.NoFailover(lock); err != nil {
		return "failover acts as keep: " + err.Error()
	}
	return ""
}

// Ahead returns how many members would get a lock before node, not counting the members that are gone. The order is the same as
// for a steal, so the lock's holder is not in line. If node itself is not in line, all members count.
func (s *State) Ahead(lock, node string, gone func(node string) bool) (ahead int) {
	_, holder := s.Owner(lock)
	for c := range s.Line(lock, holder) {
		if c.Node == node {
			break
		}
		ahead += btoi(!gone(c.Node))
	}
	return ahead
}
