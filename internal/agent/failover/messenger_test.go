package failover

import (
	"testing"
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
				r.pass(time.Minute)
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
		r.pass(pause + sec)
		assert.True(t, r.bound())
	})
}
