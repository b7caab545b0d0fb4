package failover

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

// Old keys may lack a contender, and no broadcast may reach it.
func TestSignalsReachAHostThatWasOnlyHeard(t *testing.T) {
	for name, k := range map[string]kind{"poll": kindPoll, "bid": kindBid} {
		t.Run(name, func(t *testing.T) {
			inRig(t, func(t *testing.T, r *rig) {
				r.outage()
				r.hear(outsider, signal{kind: k, value: 1000})
				r.set(func() { r.dropping, r.answering = true, []byte{outsider} })
				synctest.Sleep(time.Minute)
				assert.False(t, r.bound())
			})
		})
	}
}

// With a slow host check, a bid's proof outlasts unicastTime.
func TestLongBidBehindASwitchThatAnswers(t *testing.T) {
	const pause = unicastTime + sec
	inRig(t, func(t *testing.T, r *rig) {
		r.outage()
		r.set(func() { r.remembered, r.standing.Pause, r.proofIsLate = h1, pause, pause })
		r.ownerDies()
		synctest.Sleep(pause + sec)
		assert.True(t, r.bound())
	})
}

// The rival's answers to signals look like a switch's, and its answer to the first request is lost or late.
func TestOwnerAsksAnUnverifiedRivalAgain(t *testing.T) {
	for _, withLock := range []bool{true, false} {
		inRig(t, func(t *testing.T, r *rig) {
			r.owns(withLock)
			r.set(func() { r.claim(h3, false) })
			r.set(func() { r.claim(h3, true) })
			synctest.Sleep(rivalInterval)
			assert.Equal(t, 2, r.seen().requests, "with the lock: %t", withLock)
		})
	}
}
