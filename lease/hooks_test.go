package lease

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/lease/kv"
)

func TestHooksConcerning(t *testing.T) {
	hooks := []BrokenHook{{Name: "all", Reason: "x"}, {Name: "some", Reason: "y", Locks: []string{"a", "b"}}}
	assert.Empty(t, hooksConcerning(hooks, nil))
	assert.Equal(t, map[string]string{"all": "x"}, hooksConcerning(hooks, map[string]kv.Rank{"c": {}}))
	assert.Equal(t, map[string]string{"all": "x", "some": "y"}, hooksConcerning(hooks, map[string]kv.Rank{"b": {}}))
}

func TestMemberKeyHasBrokenHooks(t *testing.T) {
	bubble(t, func(b *instance) {
		h := b.hold()
		h.acquired()
		published := func(hooks ...BrokenHook) map[string]string {
			b.process.SetBrokenHooks(hooks)
			synctest.Wait() // never returns if the key is rewritten for ever
			s, _ := b.process.State()
			return s.Members["h1"].BrokenHooks
		}
		got := published(BrokenHook{Name: "mail", Reason: "no\nprogram", Locks: []string{vip}}, BrokenHook{Name: "other", Locks: []string{"b"}})
		assert.Equal(t, map[string]string{"mail": "no program"}, got)
		assert.Empty(t, published())
		h.stops("done")
	})
}
