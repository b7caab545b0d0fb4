package lease

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/lease/kv"
)

var errLinkDown = errors.New("a link of this host went down")

const (
	firstPenalty   = 10 * time.Second
	longestPenalty = 10 * time.Minute
	// Each penalty is twice as long as the last, unless penaltyReset has passed since that ended.
	penaltyReset = 10 * time.Minute
)

// penalty is the time for which this host ranks last after it fell silent as an owner. Otherwise a flapping host would get its
// addresses back and drop them again. It still gets a lock that no other member can take.
type penalty struct {
	active bool
	taken  int           // the number of stolen locks since the start of the process
	until  time.Duration // the end of the latest penalty
	length time.Duration // of the latest penalty; 0: there was none
	spared []string      // the groups for which the penalty does not count: see [Process.outrankVictim]
}

// begin records a steal at the time now, and reports whether a penalty begins. A steal during a penalty prolongs it.
func (s *penalty) begin(now time.Duration) (begun bool) {
	begun = !s.active
	s.taken++
	switch {
	case !begun:
	case s.length == 0 || now >= s.until+penaltyReset:
		s.length = firstPenalty
	default:
		s.length = min(2*s.length, longestPenalty)
	}
	s.active, s.until, s.spared = true, now+s.length, nil
	return begun
}

// left returns how much longer the penalty lasts. ended is true for the first call after its end.
func (s *penalty) left(now time.Duration) (left time.Duration, ended bool) {
	if !s.active {
		return 0, false
	}
	s.active = now < s.until
	return max(s.until-now, 0), !s.active
}

// applyTo ranks a member last while the penalty lasts, except in the spared groups.
func (s *penalty) applyTo(m kv.Member) {
	if !s.active {
		return
	}
	priorities := maps.Clone(m.VIPs)
	m.RankLast()
	for _, group := range s.spared {
		for _, name := range m.Groups[group] {
			if priority, listed := priorities[name]; listed {
				m.VIPs[name] = priority
			}
		}
	}
}

// outrankVictim ends this host's penalty for a group from which it has just stolen a lock. If both hosts ranked last, the group
// might gather at the victim, whose link has failed more recently.
func (p *Process) outrankVictim(group string) {
	if group == "" || p.penaltyLeft() == 0 {
		return
	}
	p.contenders.change(func(a *contenders) {
		if !slices.Contains(a.penalty.spared, group) {
			a.penalty.spared = append(a.penalty.spared, group)
		}
	})
}
