package operator

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/lease/kv"
)

func TestOperatorDrains(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h1")
		f.join("h2")
		f.hold("h1")
		f.Put("p/10.77.0.101/.lock", `{"state":"held","node":"h1","session":"of-h1"}`, "of-h1")
		f.Put("p/10.77.0.102/.lock", `{"state":"held","node":"h2","session":"of-h2"}`, "of-h2")
		after(time.Second, func() { f.hold("h2") })
		d, err := o.Drain(ctx, "h1")
		require.NoError(t, err)
		assert.Equal(t, Drained{
			Member: true,
			Others: []string{"h2"},
			Moved:  []Outcome{{VIP: vip, From: "h1", State: kv.StatusHeld, Node: "h2", Took: time.Second}},
			Kept:   []Kept{{"10.77.0.101", "no other member contends for it"}},
		}, d)
		assert.Contains(t, string(f.Get("p/.drain/h1").Value), `{"at":"`)

		was, err := o.Undrain(ctx, "h1")
		require.NoError(t, err)
		assert.True(t, was)
		assert.Nil(t, f.Get("p/.drain/h1"))
		was, err = o.Undrain(ctx, "h1")
		require.NoError(t, err)
		assert.False(t, was)
	})
}

func TestDrainOfANodeThatIsNoMember(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h1")
		d, err := o.Drain(ctx, "h9")
		require.NoError(t, err)
		assert.Equal(t, Drained{Others: []string{"h1"}}, d)
		assert.NotNil(t, f.Get("p/.drain/h9"))
	})
}

func TestDrainThatIsIgnored(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h1")
		f.join("h2")
		f.hold("h1")
		d, err := o.Drain(ctx, "h1")
		assert.Equal(t, []Kept{{vip, notMoved}}, d.Kept, "h2 can take it")
		require.ErrorIs(t, err, ErrPending)
		require.ErrorIs(t, err, errTime)
		require.ErrorContains(t, err, vip+": h1 holds it (h1 is drained)")
		assert.NotNil(t, f.Get("p/.drain/h1"), "it stays drained")
	})
}

func TestDrainOfAnIncompleteListWaits(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h1")
		f.join("h2")
		f.hold("h1")
		f.filtered("p/.members/h2")
		after(10*time.Second, func() { f.hold("h2") })
		d, err := o.Drain(ctx, "h1")
		require.NoError(t, err)
		assert.True(t, d.Filtered)
		require.Len(t, d.Moved, 1)
		assert.Equal(t, "h2", d.Moved[0].Node)
	})
}

// TestOnlyADeadHostIsLeft: h2 has taken the address from h1, whose session Consul has not ended yet.
func TestOnlyADeadHostIsLeft(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h1")
		f.join("h2")
		f.Put(lockKey, fmt.Sprintf(`{"state":"held","node":"h2","session":"of-h2","took_from":"h1","unheard":{"node":"h1","member":%d}}`,
			f.Get("p/.members/h1").ModifyIndex), "of-h2")
		const members = "members: h1 (its host does not answer), h2 (owner)"
		_, err := o.Move(ctx, vip, "")
		require.EqualError(t, err, "no node to move "+vip+" to; "+members)
		_, err = o.Move(ctx, vip, "h1")
		require.EqualError(t, err, "h1 cannot take "+vip+"; "+members)
		assert.Nil(t, f.Get("p/"+vip+"/pin"))
		d, err := o.Drain(ctx, "h2")
		require.NoError(t, err)
		assert.Equal(t, []Kept{{vip, "no other member can take it"}}, d.Kept)
	})
}

func TestDrainLeavesAnAddressOnTheOnlyFitNode(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h1")
		f.join("h2")
		f.hold("h1")
		f.Put("p/.members/h2", fmt.Sprintf(`{"vips":{%q:2102},"unfit":{"web: status 500":[%[1]q]}}`, vip), "of-h2")
		d, err := o.Drain(ctx, "h1")
		require.NoError(t, err)
		assert.Equal(t, []Kept{{vip, "no other member is fit; h2: web: status 500"}}, d.Kept)
	})
}

func TestDrainSaysWhatKeepsAGroup(t *testing.T) {
	const whole = "no other member can take its whole group; "
	for standby, want := range map[string][]Kept{
		`"vips":{"A":100},"ineligible":{"the link is down":["B"]}`: {
			{vip, whole + "h2 cannot take " + sibling + ": the link is down"},
			{sibling, "no other member contends for it; h2 cannot take it: the link is down"},
		},
		`"vips":{"A":100,"B":2102},"unfit":{"web: status 500":["B"]}`: {
			{vip, whole + "h2 is not fit for " + sibling + ": web: status 500"},
			{sibling, "no other member is fit; h2: web: status 500"},
		},
	} {
		operated(t, func(ctx context.Context, o *Operator, f cluster) {
			f.join("h1")
			f.join("h2")
			f.joinWeb("h1", vip, sibling)
			f.serve("h1", vip)
			f.serve("h1", sibling)
			f.Put("p/.members/h2", strings.NewReplacer("A", vip, "B", sibling).Replace(`{"groups":{"web":["A","B"]},`+standby+"}"), "of-h2")
			d, err := o.Drain(ctx, "h1")
			require.NoError(t, err)
			assert.Equal(t, want, d.Kept)
		})
	}
}

// The records of a lock that has left h1, although h1 may still serve the address.
const (
	leftByH1      = `{"state":"held","node":"h1","session":"of-h1"}`
	takenFromH1   = `{"state":"held","node":"h2","session":"of-h2","before":[{"node":"h1","keep":"k"}]}`
	contestedAtH2 = `{"state":"contested","node":"h2","contested":{"mac":"02:00:00:00:00:09","tries":7},"before":[{"node":"h1"}]}`
)

func TestDrainWaitsForAHostThatServesWithoutTheLock(t *testing.T) {
	for name, lock := range map[string]struct{ record, session string }{
		"its session has ended":        {leftByH1, ""},
		"it ended during a handover":   {`{"state":"handover","from":"h2","node":"h1","session":"of-h1"}`, ""},
		"a takeover waits for it":      {takenFromH1, "of-h2"},
		"it has begun to hand it over": {`{"state":"handover","from":"h1","node":"h2","session":"of-h2"}`, "of-h2"},
	} {
		operated(t, func(ctx context.Context, o *Operator, f cluster) {
			f.join("h2")
			f.Put(lockKey, lock.record, lock.session)
			after(10*time.Second, func() { f.hold("h2") })
			d, err := o.Drain(ctx, "h1")
			require.NoError(t, err, name)
			assert.Equal(t, []Outcome{{VIP: vip, From: "h1", State: kv.StatusHeld, Node: "h2", Took: 10 * time.Second}}, d.Moved, name)
		})
	}
}

func TestDrainTimesOutWhileAHostServesWithoutTheLock(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h2")
		f.Put(lockKey, takenFromH1, "of-h2")
		d, err := o.Drain(ctx, "h1")
		require.ErrorIs(t, err, ErrPending)
		require.ErrorContains(t, err, vip+": h2 holds it (takeover in progress, h1 may still keep it)")
		assert.Equal(t, []Kept{{vip, notMoved}}, d.Kept)
	})
}

// A record can name a dead host for ever, so the drain must wait only for a takeover that is going to end.
func TestDrainOfADeadHostDoesNotWait(t *testing.T) {
	for name, prepare := range map[string]func(f cluster){
		"a silent owner": func(f cluster) {
			f.Put(lockKey, `{"state":"held","node":"h2","session":"of-h2","silent":[{"node":"h1","keep":"k"}]}`, "of-h2")
		},
		"an owner of long ago, in another host's takeover": func(f cluster) {
			f.Put(lockKey, `{"state":"held","node":"h2","session":"of-h2","before":[{"node":"h3"},{"node":"h1","keep":"k","lapsed":true}]}`, "of-h2")
		},
		"no other member":      func(f cluster) { f.Delete("p/.members/h2") },
		"the other is drained": func(f cluster) { f.Put("p/.drain/h2", "", "") },
		"pinned to it":         func(f cluster) { f.Put("p/"+vip+"/pin", "h1", "") },
		"pinned to nobody":     func(f cluster) { f.Put("p/"+vip+"/pin", kv.Nobody, "") },
		"an incomplete list":   func(f cluster) { f.filtered("p/.members/") },
		"a foreign lock":       func(f cluster) { f.Put(lockKey, leftByH1, "foreign") },
		"a contested lock":     func(f cluster) { f.Put(lockKey, contestedAtH2, "") },
	} {
		operated(t, func(ctx context.Context, o *Operator, f cluster) {
			f.join("h2")
			f.Put(lockKey, leftByH1, "")
			prepare(f)
			began := time.Now()
			d, err := o.Drain(ctx, "h1")
			assert.NoError(t, err, name)
			assert.Zero(t, time.Since(began), name)
			assert.Empty(t, d.Moved, name)
			assert.Empty(t, d.Kept, name)
		})
	}
}

func TestDrainEndsWhenTheTakeoverMeetsAnotherMachine(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h2")
		f.Put(lockKey, takenFromH1, "of-h2")
		after(time.Second, func() { f.Put(lockKey, contestedAtH2, "") })
		d, err := o.Drain(ctx, "h1")
		require.NoError(t, err)
		assert.Equal(t, Drained{Others: []string{"h2"}}, d)
	})
}

// slowWrites delays each transaction.
func (f cluster) slowWrites(delay time.Duration) {
	f.On(func(_ http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path == "/v1/txn" {
			time.Sleep(delay)
		}
		return false
	})
}

// ErrPending makes the caller say that the key stays, and how to remove it.
func TestTimeoutDuringTheWrite(t *testing.T) {
	for key, write := range map[string]func(context.Context, *Operator) error{
		"p/.drain/h1": func(ctx context.Context, o *Operator) error {
			d, err := o.Drain(ctx, "h1")
			if errors.Is(err, ErrPending) {
				assert.ErrorContains(t, err, vip+": h1 holds it")
				assert.Equal(t, []Kept{{vip, notMoved}}, d.Kept)
			}
			return err
		},
		"p/" + vip + "/pin": func(ctx context.Context, o *Operator) error {
			_, err := o.Move(ctx, vip, "h2")
			return err
		},
	} {
		for delay, answered := range map[time.Duration]bool{2 * time.Second: true, 20 * time.Second: false} {
			operated(t, func(ctx context.Context, o *Operator, f cluster) {
				f.join("h1")
				f.join("h2")
				f.hold("h1")
				f.slowWrites(delay)
				ctx, cancel := context.WithTimeout(ctx, time.Second)
				defer cancel()
				err := write(ctx, o)
				assert.Equal(t, answered, errors.Is(err, ErrPending), "an answer after %v: %v", delay, err)
				if !answered {
					assert.Regexp(t, "^writing "+key+": .*; the key may be written all the same$", err)
				}
				time.Sleep(delay)
				assert.NotNil(t, f.Get(key), "%s after %v", key, delay)
			})
		}
	}
}
