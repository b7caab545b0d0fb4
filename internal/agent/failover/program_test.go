package failover

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// reportProgram lets h3's key say that another program has bound the address. h2 has the lock.
func (r *rig) reportProgram() {
	r.keys.Set(keysOf(heldBy("h2"), member(h1), member(h2), member(h3, func(m *kv.Member) {
		m.VIPs, m.Ineligible = map[string]kv.Rank{}, map[string][]string{"bound": {vip}}
		m.Meanings = map[string]kv.Meaning{"bound": {Kind: kv.OtherProgram}}
	})))
}

// h3Binds lets h3's kernel announce the address, and answer for it.
func (r *rig) h3Binds() {
	r.set(func() {
		r.answering, r.answerTakes = []byte{h3}, ms
		r.claim(h3, false)
	})
}

func TestAnotherProgramIsAConflict(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		r.owns(true)
		r.h3Binds()
		r.reportProgram()
		assert.True(t, r.elector.Resolves(macOf(h3)), "its agent has had no time to signal")
		polls := r.seen().polls
		synctest.Sleep(rivalInterval)
		assert.False(t, r.elector.Resolves(macOf(h3)))
		assert.True(t, r.elector.Resolves(macOf(h1)))
		assert.Greater(t, r.seen().polls, polls, "the owner needs another claim")
		assert.Zero(t, r.seen().announced, "the clients must stay with the program")
		r.hear(h3, signal{kind: kindBid})
		assert.True(t, r.elector.Resolves(macOf(h3)), "its agent is about to stand in")
	})
}

func TestAStaleKeyMakesNoStandInAStranger(t *testing.T) {
	serves := func(r *rig) { r.hear(h3, signal{kind: kindServing}) }
	for name, story := range map[string]func(*rig){
		"it signals after its claim": func(r *rig) { r.h3Binds(); synctest.Sleep(100 * ms); serves(r) },
		"its process has died":       func(r *rig) { serves(r); synctest.Sleep(4 * sec); r.h3Binds() },
		"Consul is down":             func(r *rig) { r.outage(); r.h3Binds() },
	} {
		inRig(t, func(t *testing.T, r *rig) {
			r.owns(true)
			r.reportProgram()
			story(r)
			synctest.Sleep(sec)
			assert.True(t, r.elector.Resolves(macOf(h3)), name)
		})
	}
}

func TestHolderAnnouncesAtTheRivalsFirstSignal(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		r.owns(true)
		synctest.Sleep(sec)
		r.h3Binds()
		r.hear(h3, signal{kind: kindStopped})
		assert.Equal(t, 1, r.seen().announced)
	})
}

func TestClearanceLeavesAnotherProgramToTheProof(t *testing.T) {
	for _, standsIn := range []bool{false, true} {
		inRig(t, func(t *testing.T, r *rig) {
			r.set(func() { r.answering = []byte{h3} })
			cleared := r.awaitClearance(false)
			r.reportProgram()
			synctest.Sleep(holderInterval / 2)
			assert.Empty(t, cleared, "h3 has had no time to signal")
			if standsIn {
				r.hear(h3, signal{kind: kindServing})
			}
			synctest.Sleep(sec)
			assert.Equal(t, standsIn, len(cleared) == 0)
		})
	}
}
