package operator

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// The only other host is unfit, and would give the address back at once.
func TestReleaseWithoutAFitSuccessor(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h1")
		f.hold("h1")
		f.Begin("of-h2", "consul-vip")
		m := kv.Member{Node: "h2", VIPs: map[string]kv.Rank{vip: {Priority: 100}}, Unfit: map[string][]string{}}
		m.MarkUnfit(vip, "no disk")
		f.Put("p/.members/h2", string(m.Encode()), "of-h2")
		_, err := o.Release(ctx, vip)
		require.ErrorContains(t, err, "no fit node to release 10.77.0.100 to")
		assert.Nil(t, f.Get("p/"+vip+"/release"))
	})
}

func TestReleaseToAWarning(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h1")
		f.hold("h1")
		f.Begin("of-h2", "consul-vip")
		m := kv.Member{Node: "h2", VIPs: map[string]kv.Rank{vip: {Priority: 100}}}
		m.MarkWarning(vip, "up is warning")
		f.Put("p/.members/h2", string(m.Encode()), "of-h2")
		_, err := o.Release(ctx, vip)
		require.ErrorContains(t, err, "would return at once; members: h1 (owner), h2 (warning)")
		assert.Nil(t, f.Get("p/"+vip+"/release"))
	})
}

// TestReleaseIsWithdrawn asks an owner that does not answer.
func TestReleaseIsWithdrawn(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h1")
		f.hold("h1")
		_, err := o.Release(ctx, vip)
		require.ErrorIs(t, err, ErrPending)
		require.ErrorContains(t, err, "h1 holds it (release requested from h1)")
		assert.Nil(t, f.Get("p/"+vip+"/release"))
	})
}

// interrupting is a transport that calls interrupt when Consul has carried out a transaction, before its answer.
type interrupting struct {
	http.RoundTripper
	interrupt func()
}

func (i interrupting) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := i.RoundTripper.RoundTrip(r)
	if r.URL.Path == "/v1/txn" {
		i.interrupt()
		synctest.Wait()
	}
	return answer, err
}

func TestReleaseInterruptedDuringItsWrite(t *testing.T) {
	operated(t, func(ctx context.Context, _ *Operator, f cluster) {
		f.join("h1")
		f.hold("h1")
		ctx, interrupt := context.WithCancel(ctx)
		defer interrupt()
		client, _ := f.NewClient(func(base http.RoundTripper) http.RoundTripper { return interrupting{base, interrupt} })
		_, err := New(consul.New(client, nil), "/p/").Release(ctx, vip)
		require.Error(t, err)
		assert.Nil(t, f.Get("p/"+vip+"/release"))
	})
}

func TestOperatorReleases(t *testing.T) {
	tests := map[string]struct {
		others bool
		then   func(f cluster)
		want   Outcome
	}{
		"to another": {true, func(f cluster) {
			f.Put(lockKey, `{"state":"handover","from":"h1","node":"h2","session":"of-h2"}`, "of-h2")
			after(time.Second, func() { f.hold("h2") })
		}, Outcome{State: kv.StatusHeld, Node: "h2", Took: 2 * time.Second}},
		"to nobody": {false, func(f cluster) {
			f.Destroy("of-h1")
		}, Outcome{State: kv.StatusFree, Took: time.Second}},
		"to nobody first, then to another": {true, func(f cluster) {
			f.Destroy("of-h1")
			after(time.Second, func() { f.hold("h2") })
		}, Outcome{State: kv.StatusHeld, Node: "h2", Took: 2 * time.Second}},
		"to another program": {true, func(f cluster) {
			f.Destroy("of-h1")
			f.Put(lockKey, "", "foreign")
		}, Outcome{State: kv.StatusForeign, Took: time.Second}},
	}
	for name, tt := range tests {
		for _, accepted := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, accepted %t", name, accepted), func(t *testing.T) {
				operated(t, func(ctx context.Context, o *Operator, f cluster) {
					f.join("h1")
					if tt.others {
						f.join("h2")
					}
					f.hold("h1")
					after(time.Second, func() {
						if accepted {
							f.Delete("p/" + vip + "/release")
						}
						tt.then(f)
					})
					out, err := o.Release(ctx, vip)
					require.NoError(t, err)
					tt.want.VIP, tt.want.From = vip, "h1"
					assert.Equal(t, tt.want, out)
					assert.Nil(t, f.Get("p/"+vip+"/release"), "nothing is left behind")
				})
			})
		}
	}
}

func TestOperatorWithholds(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h1")
		f.join("h2")
		f.hold("h1")
		after(time.Second, func() { f.Destroy("of-h1") })
		out, err := o.Withhold(ctx, vip)
		require.NoError(t, err)
		assert.Equal(t, Outcome{VIP: vip, From: "h1", State: kv.StatusFree, Took: time.Second}, out)
		assert.Equal(t, "-", string(f.Get("p/"+vip+"/pin").Value))
	})
}

func TestWithholdDoesNotTakeAHiddenLockForAFreeOne(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h1")
		f.hold("h1")
		f.filtered(lockKey)
		_, err := o.Withhold(ctx, vip)
		require.ErrorIs(t, err, ErrPending)
		require.ErrorContains(t, err, kv.ErrIncomplete.Error())
	})
}

func TestReleaseWithdrawsARequestThatIsHidden(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h1")
		f.hold("h1")
		f.filtered("p/" + vip + "/release")
		_, err := o.Release(ctx, vip)
		require.ErrorIs(t, err, ErrPending)
		assert.Nil(t, f.Get("p/"+vip+"/release"), "left there it would speak to the next instance of this name")
	})
}

// After the release of a pinned address, it would be down for ten seconds and then return to the same node.
func TestReleaseOfAPinnedAddress(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h1")
		f.join("h2")
		f.hold("h1")
		f.Put("p/"+vip+"/pin", "h1", "")
		_, err := o.Release(ctx, vip)
		require.ErrorContains(t, err, "unpin it first")
		assert.Nil(t, f.Get("p/"+vip+"/release"))
	})
}

// No member could take the address. Not even the owner would take it back after ten seconds, as a last member usually does.
func TestReleaseWithoutAnyEligibleMember(t *testing.T) {
	for want, key := range map[string]struct{ name, value string }{
		"h1 holds it (h1 is drained)":                       {"p/.drain/h1", ""},
		"h1 holds it (pinned to h9, which is not a member)": {"p/" + vip + "/pin", "h9"},
	} {
		operated(t, func(ctx context.Context, o *Operator, f cluster) {
			f.join("h1")
			f.hold("h1")
			f.Put(key.name, key.value, "")
			_, err := o.Release(ctx, vip)
			require.EqualError(t, err, "no node could take 10.77.0.100 afterwards, not even h1: "+want)
			assert.Nil(t, f.Get("p/"+vip+"/release"))
		})
	}
}
