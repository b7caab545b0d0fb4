package failover

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// former returns the key of a member whose session has ended.
func former(n byte) *api.KVPair {
	key := member(n)
	key.Session = ""
	return key
}

// unfitMember returns the key of a member whose check fails.
func unfitMember(n byte) *api.KVPair {
	return member(n, func(m *kv.Member) { m.VIPs[vip] = kv.Rank{Faulty: true} })
}

// The owner h2 has Consul, and h3 polls the address.
func TestUnfitOwnerLeavesTheAddressToAnOutsider(t *testing.T) {
	for name, tt := range map[string]struct {
		others           []*api.KVPair
		fit, onlyService bool
		silence          time.Duration // of h3 after its poll
		leaves           bool
	}{
		"no other member":          {others: []*api.KVPair{former(h3)}, leaves: true},
		"an unfit member":          {others: []*api.KVPair{unfitMember(h1), former(h3)}, leaves: true},
		"a fit member":             {others: []*api.KVPair{member(h1), former(h3)}},
		"h3 has a session":         {others: []*api.KVPair{unfitMember(h3)}},
		"the owner is fit":         {others: []*api.KVPair{former(h3)}, fit: true},
		"only Consul checks":       {others: []*api.KVPair{former(h3)}, onlyService: true},
		"h3 has fallen silent":     {others: []*api.KVPair{former(h3)}, silence: outsiderPeriods * sec},
		"one of its polls is lost": {others: []*api.KVPair{former(h3)}, silence: 2 * (sec + answerTime), leaves: true},
	} {
		t.Run(name, func(t *testing.T) {
			inRig(t, func(t *testing.T, r *rig) {
				r.owns(true)
				r.keys.Set(keysOf(append(tt.others, heldBy("h2"), member(h2))...))
				r.hear(h3, signal{kind: kindPoll})
				synctest.Sleep(tt.silence)
				r.set(func() { r.standing.Fit, r.standing.NeedsConsul = tt.fit, tt.onlyService })
				assert.Equal(t, tt.leaves, r.lastSignal() == signal{kind: kindServing, unfit: true}, "it asks for offers at once")
				if tt.silence == 0 || tt.leaves { // a silent host makes no offer
					r.hear(h3, signal{kind: kindOffer})
				}
				assert.Equal(t, tt.leaves, !r.bound())
			})
		})
	}
}

func TestUnfitHolderLetsAnOutsiderBidFirst(t *testing.T) {
	for name, tt := range map[string]struct{ fit, onlyService, waits bool }{
		"unfit":              {waits: true},
		"fit":                {fit: true},
		"only Consul checks": {onlyService: true},
	} {
		t.Run(name, func(t *testing.T) {
			inRig(t, func(t *testing.T, r *rig) {
				r.keys.Set(keysOf(heldBy("h1"), member(h1), member(h2), former(h3)))
				r.set(func() { r.standing.Fit, r.standing.NeedsConsul = tt.fit, tt.onlyService })
				r.hear(h3, signal{kind: kindPoll})
				began := time.Now()
				require.NotNil(t, <-r.awaitClearance(true), "no outsider has bid")
				lastBid := holderQuiet + bidDelay(2, 3, true, groupUndecided)
				assert.Equal(t, tt.waits, r.signals(kindHolding)[0].at.Sub(began) > lastBid)
			})
		})
	}
}
