package operator

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/lease/kv"
)

const sibling = "fd77::100"

// joinWeb makes an agent a member with the group "web", of which it can take these addresses.
func (f cluster) joinWeb(node string, vips ...string) {
	m := kv.Member{VIPs: map[string]kv.Rank{}, Groups: map[string][]string{"web": {vip, sibling}}}
	for _, name := range vips {
		m.VIPs[name] = kv.Rank{Priority: 100}
	}
	f.Put("p/.members/"+node, string(m.Encode()), "of-"+node)
}

func (f cluster) serve(node, name string) {
	f.Delete("p/" + name + "/.lock")
	f.Put("p/"+name+"/.lock", fmt.Sprintf(`{"state":"held","node":%q,"session":"of-%s"}`, node, node), "of-"+node)
}

// pins returns the pins of both addresses.
func (f cluster) pins() (pins [2]string) {
	for i, name := range []string{vip, sibling} {
		if p := f.Get("p/" + name + "/pin"); p != nil {
			pins[i] = string(p.Value)
		}
	}
	return pins
}

// withWeb runs test with the group on h1, and h2 standing by.
func withWeb(t *testing.T, test func(ctx context.Context, o *Operator, f cluster)) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		for _, node := range []string{"h1", "h2"} {
			f.Begin("of-"+node, "consul-vip")
			f.joinWeb(node, vip, sibling)
		}
		f.serve("h1", vip)
		f.serve("h1", sibling)
		test(ctx, o, f)
	})
}

func TestCommandsWaitForTheWholeGroup(t *testing.T) {
	for _, name := range []string{"web", vip} {
		for command, run := range map[string]func(context.Context, *Operator) (Outcome, error){
			"move":      func(ctx context.Context, o *Operator) (Outcome, error) { return o.Move(ctx, name, "") },
			"hand over": func(ctx context.Context, o *Operator) (Outcome, error) { return o.HandOver(ctx, name, "h2") },
			"release":   func(ctx context.Context, o *Operator) (Outcome, error) { return o.Release(ctx, name) },
		} {
			withWeb(t, func(ctx context.Context, o *Operator, f cluster) {
				after(time.Second, func() { f.serve("h2", vip) })
				after(2*time.Second, func() { f.serve("h2", sibling) })
				out, err := run(ctx, o)
				require.NoError(t, err, command)
				assert.Equal(t, Outcome{VIP: name, Group: "web", From: "h1", State: kv.StatusHeld, Node: "h2", Took: 2 * time.Second}, out, command)
			})
		}
	}
}

func TestPinsOfAGroup(t *testing.T) {
	withWeb(t, func(ctx context.Context, o *Operator, f cluster) {
		move := func(name string) [2]string {
			_, err := o.Move(ctx, name, "h1")
			require.NoError(t, err)
			return f.pins()
		}
		unpin := func(name string) [2]string {
			_, _, err := o.Unpin(ctx, name)
			require.NoError(t, err)
			return f.pins()
		}
		assert.Equal(t, [2]string{"h1", "h1"}, move("web"))
		assert.Equal(t, [2]string{}, unpin(sibling))
		assert.Equal(t, [2]string{"", "h1"}, move(sibling))
		assert.Equal(t, [2]string{}, unpin(vip))

		f.Put("p/"+sibling+"/pin", "h2", "")
		assert.Equal(t, [2]string{"h1", "h1"}, move(vip), "no pin contradicts the new one")

		f.Put("p/"+sibling+"/pin", kv.Nobody, "")
		assert.Equal(t, [2]string{"h1", kv.Nobody}, move("web"), "a withheld address stays so")
		assert.Equal(t, [2]string{"h1", ""}, unpin(sibling), "and returns to a group that stays pinned")

		f.Delete("p/" + vip + "/.lock")
		out, err := o.Withhold(ctx, vip)
		require.NoError(t, err)
		assert.Empty(t, out.Group)
		assert.Equal(t, [2]string{kv.Nobody, ""}, f.pins())
		after(time.Second, func() { f.Delete("p/" + sibling + "/.lock") })
		_, err = o.Withhold(ctx, "web")
		require.NoError(t, err)
		assert.Equal(t, [2]string{kv.Nobody, kv.Nobody}, f.pins())
		after(time.Second, func() { f.serve("h1", vip); f.serve("h1", sibling) })
		assert.Equal(t, [2]string{}, unpin("web"))
	})
}

func TestRefusalsForAGroup(t *testing.T) {
	withWeb(t, func(ctx context.Context, o *Operator, f cluster) {
		_, err := o.Move(ctx, "wbe", "h2")
		require.ErrorIs(t, err, ErrUnknownName)
		require.ErrorContains(t, err, "known groups: web")

		f.joinWeb("h2", vip)
		_, err = o.Move(ctx, vip, "h2")
		require.ErrorContains(t, err, "h2 does not contend for "+sibling)
		_, err = o.Release(ctx, "web")
		require.ErrorContains(t, err, "no fit node to release "+sibling+" to")

		f.Put("p/.members/h2", `{"vips":{"`+vip+`":100}}`, "of-h2")
		_, err = o.Release(ctx, "web")
		require.ErrorContains(t, err, "members disagree about group web: h2 has "+vip+" in no group")
		assert.Equal(t, [2]string{}, f.pins())
		assert.Nil(t, f.Get("p/"+vip+"/release"))
	})
}
