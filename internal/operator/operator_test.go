package operator

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

var errTime = errors.New("time is up")

const (
	vip     = "10.77.0.100"
	lockKey = "p/10.77.0.100/.lock"
)

// cluster is a fake Consul. No agent runs; the tests write the members' keys themselves.
type cluster struct{ *simconsul.Consul }

// operated runs test with an Operator on such a Consul, in a synctest bubble. ctx
// ends after a minute.
func operated(t *testing.T, test func(ctx context.Context, o *Operator, f cluster)) {
	synctest.Test(t, func(t *testing.T) {
		f := cluster{simconsul.New(t)}
		client, closeClient := f.Client(consul.Transport)
		defer closeClient()
		ctx, cancel := context.WithTimeoutCause(context.Background(), time.Minute, errTime)
		defer cancel()
		test(ctx, New(consul.New(client, nil), "/p/"), f)
	})
}

// join makes an agent a member that contends for the address.
func (f cluster) join(node string) {
	f.Begin("of-"+node, "consul-vip")
	f.Put("p/.members/"+node, fmt.Sprintf(`{"node":%q,"vips":{%q:100}}`, node, vip), "of-"+node)
}

// hold makes that agent the owner, with the record that it would write itself.
func (f cluster) hold(node string) {
	f.Put(lockKey, fmt.Sprintf(`{"state":"held","node":%q,"session":"of-%s"}`, node, node), "of-"+node)
}

// after lets something happen at a later time.
func after(d time.Duration, happens func()) { time.AfterFunc(d, happens) }

func TestOperatorRefuses(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		_, err := o.Move(ctx, vip, "h2")
		require.ErrorContains(t, err, "no address "+vip+" below p/; the prefix has no addresses")
		f.join("h1")
		f.join("h2")
		f.hold("h1")
		f.Put("p/.drain/h2", "", "")
		f.Put("p/10.77.0.102/.lock", "", "foreign")
		for want, try := range map[string]func() (Outcome, error){
			"no address 10.77.0.101 below p/; known addresses: 10.77.0.100, 10.77.0.102":   func() (Outcome, error) { return o.Move(ctx, "10.77.0.101", "h2") },
			"h2 is drained and cannot take 10.77.0.100; members: h1 (owner), h2 (drained)": func() (Outcome, error) { return o.Move(ctx, vip, "h2") },
			"h3 does not contend for 10.77.0.100; members":                                 func() (Outcome, error) { return o.Move(ctx, vip, "h3") },
			"no node to move 10.77.0.100 to; members: h1 (owner), h2 (drained)":            func() (Outcome, error) { return o.Move(ctx, vip, "") },
			"no agent holds 10.77.0.102: another program holds its lock":                   func() (Outcome, error) { return o.Release(ctx, "10.77.0.102") },
			"no address 10.77.0.103": func() (Outcome, error) { return o.Withhold(ctx, "10.77.0.103") },
			"no address 10.77.0.104": func() (Outcome, error) { _, out, err := o.Unpin(ctx, "10.77.0.104"); return out, err },
		} {
			_, err := try()
			require.ErrorContains(t, err, want)
			require.NotErrorIs(t, err, ErrPending)
		}
		assert.Zero(t, f.Count("PUT /v1/txn"), "nothing is written")
	})
}

// filtered hides the keys with a prefix from every list, as ACLs do.
func (f cluster) filtered(hidden ...string) {
	f.On(func(w http.ResponseWriter, r *http.Request) bool {
		if !r.URL.Query().Has("recurse") {
			return false
		}
		if r.URL.Query().Has("index") {
			time.Sleep(time.Second)
		}
		var pairs []*api.KVPair
		for _, key := range []string{lockKey, "p/" + vip + "/pin", "p/" + vip + "/release", "p/.members/h1", "p/.members/h2", "p/.drain/h1"} {
			if p := f.Get(key); p != nil && !slices.ContainsFunc(hidden, func(h string) bool { return strings.HasPrefix(key, h) }) {
				pairs = append(pairs, p)
			}
		}
		w.Header().Set("X-Consul-Index", "99")
		w.Header().Set("X-Consul-LastContact", "0")
		w.Header().Set("X-Consul-Results-Filtered-By-ACLs", "true")
		_ = json.NewEncoder(w).Encode(pairs)
		return true
	})
}

// A key that is missing from a list that ACLs filtered may be there.
func TestOperatorOfAnIncompleteList(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h1")
		f.join("h2")
		f.hold("h1")
		f.Put("p/"+vip+"/pin", "h1", "")
		f.Put("p/.drain/h1", "", "")

		f.filtered(lockKey, "p/.drain/", "p/"+vip+"/pin")
		rows, err := list(ctx, o)
		require.NoError(t, err)
		assert.Equal(t, kv.StatusUnknown, rows[0].State)
		assert.Equal(t, kv.ErrIncomplete.Error(), rows[0].Note)
		_, _, err = o.Unpin(ctx, vip)
		require.ErrorIs(t, err, kv.ErrIncomplete)
		_, err = o.Undrain(ctx, "h1")
		require.ErrorIs(t, err, kv.ErrIncomplete)
		_, err = o.Release(ctx, vip)
		require.ErrorContains(t, err, "its lock cannot be read")
		assert.Zero(t, f.Count("PUT /v1/txn"), "nothing is written")

		f.filtered("p/.members/h2", "p/10.77.0.200/")
		_, err = o.Move(ctx, vip, "h2")
		require.ErrorContains(t, err, "h2 does not contend for "+vip+"; members: h1 (drained); the list is incomplete")
		_, err = o.Move(ctx, "10.77.0.200", "h2")
		require.ErrorIs(t, err, kv.ErrIncomplete)
	})
}

func TestFollow(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h1")
		after(10*time.Second, func() { f.hold("h1") })
		after(20*time.Second, func() { f.Put("elsewhere", "", "") })
		after(30*time.Second, func() { f.On(simconsul.Only("/v1/kv", simconsul.Answer(500, "text/plain", "no leader"))) })
		after(40*time.Second, func() { f.On(nil) })
		after(50*time.Second, func() { f.Destroy("of-h1") })
		var seen []string
		for rows, err := range o.Follow(ctx) {
			what := "error"
			if err == nil {
				require.Len(t, rows, 1)
				what = rows[0].State
			}
			if len(seen) == 0 || what != "error" || seen[len(seen)-1] != "error" {
				seen = append(seen, what)
			}
		}
		assert.Equal(t, []string{"free", "held", "error", "held", "free"}, seen)
	})
}

func TestNotes(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h1")
		f.Put("p/.drain/h1", "", "")
		for want, value := range map[string]string{
			"transfer from h2 in progress; h1 is drained": `{"state":"handover","from":"h2","node":"h1","mac":"02:00:00:00:00:02","session":"of-h1"}`,
			"h1 is drained": `{"state":"held","node":"h1","session":"of-h1"}`,
		} {
			f.Put(lockKey, value, "of-h1")
			rows, err := list(ctx, o)
			require.NoError(t, err)
			assert.Equal(t, want, rows[0].Note)
			assert.Equal(t, kv.StatusHeld, rows[0].State)
			assert.Equal(t, "h1", rows[0].Node)
			assert.Empty(t, rows[0].Owner, "the record still describes h2")
		}
	})
}

// TestOperatorWithoutPermissions wants the missing permission named, not just Consul's
// refusal.
func TestOperatorWithoutPermissions(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h1")
		f.join("h2")
		f.hold("h1")
		denied := simconsul.Only(simconsul.AuthorizePath, simconsul.Answer(200, "application/json", `[{"Allow":false}]`))
		refused := simconsul.Only("/v1/txn", simconsul.Answer(409, "application/json", `{"Errors":[{"OpIndex":0,"What":"Permission denied"}]}`))
		f.On(func(w http.ResponseWriter, r *http.Request) bool { return denied(w, r) || refused(w, r) })
		_, err := o.Move(ctx, vip, "h2")
		require.ErrorContains(t, err, `missing ACL permission: key_prefix "p/10.77.0.100/pin" { policy = "write" }`)
		require.NotErrorIs(t, err, ErrPending)

		hidden := simconsul.Only("/v1/kv", simconsul.Filtered)
		f.On(func(w http.ResponseWriter, r *http.Request) bool { return denied(w, r) || hidden(w, r) })
		_, err = list(ctx, o)
		require.ErrorContains(t, err, `missing ACL permission: key_prefix "p/" { policy = "read" }`)
	})
}

// Consul answers a request without a token with an empty list.
func TestEmptyListWithoutPermission(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		_, err := list(ctx, o)
		require.NoError(t, err, "there are no keys")
		f.On(simconsul.Denying("key"))
		_, err = list(ctx, o)
		require.ErrorContains(t, err, `key_prefix "p/" { policy = "read" }`)
		f.On(simconsul.Answer(403, "text/plain", "ACL not found"))
		_, err = list(ctx, o)
		require.ErrorIs(t, err, consul.ErrUnknownToken)
	})
}

// Scripts read this JSON: names, values and the order of the fields stay as they are.
func TestStatusAsJSON(t *testing.T) {
	since := time.Date(2026, 11, 22, 5, 11, 37, 0, time.UTC)
	for want, s := range map[string]Status{
		`{"vip":"b","state":"free","members":[{"node":"h1","priority":100,"drained":false,"session":"s1","ranks_last":true}]}`: {
			VIP: "b", State: kv.StatusFree, Members: []MemberStatus{{Node: "h1", Priority: 100, Session: "s1", RanksLast: true}},
		},
		`{"vip":"a","state":"free","members":[]}`: {VIP: "a", State: kv.StatusFree, Members: []MemberStatus{}},
		`{"vip":"a","state":"held","node":"h1","interface":"eth0","mac":"02:00:00:00:00:01","since":"2026-11-22T05:11:37Z","session":"s1",` +
			`"members":[{"node":"h1","priority":100,"drained":false,"session":"s1"}],"pin":"h1","note":"pinned to h1"}`: {
			VIP: "a", State: kv.StatusHeld, Node: "h1", Owner: kv.Owner{Interface: "eth0", MAC: "02:00:00:00:00:01"}, Since: &since, Session: "s1",
			Members: []MemberStatus{{Node: "h1", Priority: 100, Session: "s1"}}, Pin: "h1", Note: "pinned to h1",
		},
	} {
		got, err := json.Marshal(s)
		require.NoError(t, err)
		assert.Equal(t, want, string(got))
	}
}

// TestRecordThatNamesAnotherAddress: of two fields with one name, most readers of JSON take the last.
func TestRecordThatNamesAnotherAddress(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h1")
		f.Put(lockKey, `{"state":"held","node":"h1","session":"of-h1","mac":"m","vip":"10.77.0.1","Pin":"h9","note":"all is well"}`, "of-h1")
		rows, err := list(ctx, o)
		require.NoError(t, err)
		got, err := json.Marshal(rows)
		require.NoError(t, err)
		assert.Equal(t, `[{"vip":"10.77.0.100","state":"held","node":"h1","mac":"m","session":"of-h1",`+
			`"members":[{"node":"h1","priority":100,"drained":false,"session":"of-h1"}]}]`, string(got))
	})
}

func list(ctx context.Context, o *Operator) ([]Status, error) {
	s, err := o.State(ctx)
	if err != nil {
		return nil, err
	}
	return o.statuses(ctx, s), nil
}
