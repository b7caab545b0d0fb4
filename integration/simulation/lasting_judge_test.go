package simulation

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The promises of docs/internals/rare-moves.md#faults-that-last. The judge has no excuses: to allow more, narrow the manual.
const (
	promisedRest   = "An address comes to rest within a minute of the last fault, and moves three times at most until then."
	promisedOne    = "It then has one owner at most."
	promisedServed = "If a candidate works, a host that works serves the address and its whole group."
	promisedPasses = "That host has no warning if a working candidate has Consul, no drain and no warning, unless the address's own load causes warnings."
	promisedKept   = "If there are candidates but none works, the address stays bound, unless `when_none_fit` releases it."
	promisedLock   = "When all faults have ended, the owner holds the lock."
	promisedTurns  = "The hosts take turns while no candidate that works can attach the address."

	// No layout with failover has such an address, so isCandidate does not ask. TestOutsiderNeedsALocalCheck shows the limit.
	notPromised = "With only a `service` check or a pool, a standby without Consul is no candidate."
)

// An aftermath is the state that a story has led to.
type aftermath struct {
	layout lastingLayout
	story  story
	before role // the owner of all addresses before the last condition

	owners   [][]role // who answers for each address
	changes  int      // binds and unbinds since the last condition began
	restless bool     // there were some after a minute
	locked   bool     // the owner of the first address holds its lock
}

// broken returns the promise that the state breaks, or an empty string.
func (a aftermath) broken() string {
	hosts := a.layout.roles()
	candidates := slices.DeleteFunc(slices.Clone(hosts), func(h role) bool { return !a.isCandidate(h) })
	mayBind := func(h role) bool { return !a.layout.has("nonefit") || !a.story.has(deadService, h) }
	servesAll := func(h role) bool {
		return a.works(h) && !slices.ContainsFunc(a.owners, func(o []role) bool { return !slices.Contains(o, h) })
	}
	passes := func(h role) bool {
		return a.works(h) && a.hasConsul(h) && !a.story.has(drainHost, h) && !a.story.has(warningService, h) && !a.story.anywhere(overload)
	}
	working := slices.DeleteFunc(slices.Clone(candidates), func(h role) bool { return !a.works(h) })
	unattachable := !slices.ContainsFunc(working, a.hookWorks) && slices.ContainsFunc(a.owners, func(o []role) bool { return len(o) == 0 }) &&
		(a.story.anywhere(brokenHook) || a.story.anywhere(deadProvider))
	switch {
	case unattachable && len(working) > 1 && !a.restless:
		return promisedTurns
	case unattachable && (len(working) > 1 || !a.restless):
		return ""
	case a.restless, a.changes > 2*(3+a.requestedMoves())*len(a.owners): // a move is an unbind and a bind
		return promisedRest
	case slices.ContainsFunc(a.owners, func(o []role) bool { return len(o) > 1 }):
		return promisedOne
	case len(working) > 0 && !slices.ContainsFunc(hosts, servesAll):
		return promisedServed
	case slices.ContainsFunc(candidates, passes) && !slices.ContainsFunc(hosts, func(h role) bool { return servesAll(h) && !a.story.has(warningService, h) }):
		return promisedPasses
	case slices.ContainsFunc(candidates, mayBind) && slices.ContainsFunc(a.owners, func(o []role) bool { return len(o) == 0 }):
		return promisedKept
	case len(a.story) == 0 && !a.locked:
		return promisedLock
	}
	return ""
}

// requestedMoves counts the move by which an operator lets a broken hook run. It comes before the hook's failure, so it is no result of that fault.
func (a aftermath) requestedMoves() int {
	if n := len(a.story); n > 0 && (a.story[n-1].what == brokenHook || a.story[n-1].what == deadProvider) {
		return 1
	}
	return 0
}

func (a aftermath) hookWorks(h role) bool {
	return !a.story.has(brokenHook, h) && !a.story.anywhere(deadProvider)
}

// isCandidate follows the manual's list below the promises.
func (a aftermath) isCandidate(h role) bool {
	s := a.story
	failover := a.layout.has("failover") && (a.layout.has("ipv6") || !s.anywhere(lostAddress))
	alone := !slices.ContainsFunc(a.layout.roles(), func(o role) bool { return a.runs(o) && a.hasConsul(o) })
	takes := !s.has(drainHost, h) && (a.hasConsul(h) || failover && !s.has(lostAddress, h))
	keeps := h == a.before && !a.layout.has("cloud") && (a.hasConsul(h) || failover || !a.layout.has("release") && alone)
	allowed := !s.anywhere(pinToHost) || s.has(pinToHost, h)
	return a.runs(h) && !s.has(lostLink, h) && !s.has(lostLink2, h) && allowed && (takes || keeps)
}

func (a aftermath) runs(h role) bool {
	return !a.story.has(poweredOff, h) && !a.story.has(stopAgent, h)
}

func (a aftermath) works(h role) bool {
	return !a.story.has(deadService, h) && !a.story.has(lostAddress, h)
}

func (a aftermath) hasConsul(h role) bool {
	cut := a.layout.has("cable") && (a.story.has(lostLink, h) || a.story.has(lostAddress, h))
	return !cut && !a.story.has(deadConsul, h) && !a.story.anywhere(lostQuorum)
}

func TestPromisesAreInTheManual(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(root, "docs/internals/rare-moves.md"))
	require.NoError(t, err)
	text := strings.Join(strings.Fields(string(page)), " ")
	for _, promise := range []string{promisedRest, promisedOne, promisedServed, promisedPasses, promisedKept, promisedLock, promisedTurns, notPromised} {
		require.True(t, strings.Contains(text, promise), "the manual does not say: %s", promise)
	}
}
