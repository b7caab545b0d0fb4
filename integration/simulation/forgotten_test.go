package simulation

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestForgottenHost shows both ways in which a host binds beside one that it does not know. A switch that floods prevents both.
func TestForgottenHost(t *testing.T) {
	for name, faults := range map[string]func(s script, first, second *host){
		"the saved state is older than the owner": func(s script, owner, standby *host) { s.startUnaware(standby, owner, 10*sec) },
		"the holder has never seen the stand-in's key": func(s script, holder, standIn *host) {
			startStandIn, startHolder := s.stopProcess(standIn), s.stopProcess(holder)
			defer cutOff(standIn)()
			startStandIn()
			eventually(10*sec, func() bool { return s.owner() == standIn })
			defer forLong(kill)(s.cluster, s.on(standIn))() // or a signal might come in time
			startHolder()
			time.Sleep(10 * sec)
		},
	} {
		for does, kind := range map[string]suppression{"floods": floods, "drops": dropsProbes} {
			t.Run(name+", the switch "+does, func(t *testing.T) {
				inVariants(t, 1, func(t *testing.T, seed uint64) {
					s := newScript(t, seed, shippedFailover(), 2)
					s.behind(kind)
					s.perform(func() { faults(s, s.owner(), s.otherThan(s.owner())) })
					require.Equal(t, kind == dropsProbes, s.net.needs.of(forgottenHost) > 0)
				})
			})
		}
	}
}

// The two never hear each other, so only Consul ends this. The judge must not wait for it without a limit.
func TestForgottenHostHasABound(t *testing.T) {
	inVariants(t, 1, func(t *testing.T, seed uint64) {
		s := newScript(t, seed, cheapConfig(1), 2)
		withFailover(s)
		s.behind(dropsProbes)
		violations := s.attempt(func() { s.startUnaware(s.otherThan(s.owner()), s.owner(), 25*sec) })
		require.Contains(t, violations, "two hosts answer")
		require.Positive(t, s.net.needs.of(forgottenHost))
	})
}

// startUnaware runs a standby without Consul for a time, from a saved state that lacks the owner.
func (s script) startUnaware(standby, owner *host, d time.Duration) {
	join := s.stopProcess(owner)
	s.stopProcess(standby)()
	time.Sleep(5 * sec)
	start := s.stopProcess(standby)
	join()
	time.Sleep(5 * sec)
	defer cutOff(standby)()
	start()
	time.Sleep(d)
}

// stopProcess stops a host's process, which deletes its member key, until start is called.
func (s script) stopProcess(h *host) (start func()) {
	defer time.Sleep(stopWithin)
	return forLong(terminate)(s.cluster, s.on(h))
}
