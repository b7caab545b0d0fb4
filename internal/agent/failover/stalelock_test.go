package failover

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestFreesTheLockOfAHolderThatHasStopped(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		r.set(func() { r.answering = nil })
		r.hear(h1, signal{kind: kindStopped})
		synctest.Sleep(writeTime)
		assert.NoError(t, r.seen().freed, "the holder may still write")
		synctest.Sleep(fakeProofTime)
		assert.Equal(t, errStopped, r.seen().freed)
		assert.Empty(t, r.seen().sent, "it has Consul, so it does not bid")
	})
}

// After a split the holder may serve beside a stand-in, and the answer to one poll may be lost.
func TestAsksTheHolderWhenAStandInHasStopped(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		r.set(func() { r.answering = nil })
		r.hear(h3, signal{kind: kindServing, value: 1})
		r.hear(h3, signal{kind: kindStopped})
		synctest.Sleep(sec)
		asked := r.seen().asked
		require.Len(t, asked, 2)
		assert.True(t, asked[0].Has(macOf(h3)))
		assert.True(t, asked[1].Has(macOf(h1)))
	})
}

// Consul may have been slow for only a moment, and the holder's session lasts for another minute.
func TestStandInFreesTheLockOfAHolderThatHasStopped(t *testing.T) {
	for name, tt := range map[string]struct {
		leaves func(*rig)
		want   error
	}{
		"stopped": {func(r *rig) { r.hear(h1, signal{kind: kindStopped}) }, errStopped},
		"silent":  {(*rig).ownerDies, nil},
	} {
		t.Run(name, func(t *testing.T) {
			inRig(t, func(t *testing.T, r *rig) {
				r.outage()
				r.set(func() { r.answering = nil })
				tt.leaves(r)
				synctest.Sleep(5 * sec)
				assert.True(t, r.bound())
				assert.NoError(t, r.seen().freed)
				r.down.Set(false)
				synctest.Sleep(2 * sec)
				assert.Equal(t, tt.want, r.seen().freed)
			})
		})
	}
}

func TestLeavesTheLockAlone(t *testing.T) {
	for name, tt := range map[string]struct {
		from      byte
		meanwhile func(*rig)
	}{
		"the address answers":      {h1, func(r *rig) { r.set(func() { r.answering = []byte{h1} }) }},
		"the holder has written":   {h1, func(r *rig) { r.keys.Set(membersAnd()) }},
		"the holder takes over":    {h1, func(r *rig) { r.hear(h1, signal{kind: kindHolding}) }},
		"no witness answers":       {h1, func(r *rig) { r.set(func() { r.noWitness = true }) }},
		"this host could not bind": {h1, func(r *rig) { r.set(func() { r.standing.Able = false }) }},
		"a previous owner stopped": {h3, func(*rig) {}},
		"no member stopped":        {outsider, func(*rig) {}},
	} {
		t.Run(name, func(t *testing.T) {
			inRig(t, func(t *testing.T, r *rig) {
				r.set(func() { r.answering = nil })
				r.hear(tt.from, signal{kind: kindStopped})
				tt.meanwhile(r)
				synctest.Sleep(time.Minute)
				assert.NoError(t, r.seen().freed)
			})
		})
	}
}

// The signals of a killed owner end long before its kernel removes the address.
func TestFreesTheLockOfAKilledOwnerWithoutConsul(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		r.keepHearing(h1, signal{kind: kindServing}, sec, 5*sec)
		assert.Zero(t, r.seen().polls)
		synctest.Sleep(deadMan + sec)
		assert.NoError(t, r.seen().freed)
		r.set(func() { r.answering = nil })
		synctest.Sleep(sec + answerTime + fakeProofTime)
		assert.Equal(t, errSilent, r.seen().freed)
	})
}

// The signals also end when the owner has Consul again.
func TestPollsEndWhileTheAddressAnswers(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		r.hear(h1, signal{kind: kindServing})
		synctest.Sleep(time.Hour)
		assert.InDelta(t, 10, r.seen().polls, 1)
		assert.NoError(t, r.seen().freed)
	})
}

// The clearance would take a switch's answer to the poll for a stand-in's, and pass the lock back to a host that is gone.
func TestPollsNoHolderWhoseLockThisHostHasTaken(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		r.set(func() { r.answering, r.holdsLock = nil, true })
		r.hear(h1, signal{kind: kindServing})
		c := AwaitClearance(t.Context(), r.elector, Takeover{Waits: func() {}})
		require.NotNil(t, c)
		defer c.Close()
		synctest.Sleep(2 * sec)
		assert.Zero(t, r.seen().polls)
	})
}

// Otherwise every standby would go on probing the next owner until the proof times out.
func TestStopsProvingWhenTheLockChanges(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		r.set(func() { r.answering = nil })
		r.hear(h1, signal{kind: kindStopped})
		synctest.Sleep(writeTime + fakeProofTime/2)
		require.NotEmpty(t, r.seen().asked)
		r.keys.Set(membersAnd())
		synctest.Sleep(sec)
		assert.NoError(t, r.seen().freed, "the proof has gone on")
	})
}
