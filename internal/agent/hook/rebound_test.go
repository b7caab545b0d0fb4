package hook

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
)

// The events arrive while a hook runs. "old" does not ask for rebound, and must see no trace of it.
func TestReboundInTheQueue(t *testing.T) {
	const acquired, rebound, lost = config.HookAcquired, config.HookRebound, config.HookLost
	for name, test := range map[string]struct {
		events []config.HookEvent
		want   []string
	}{
		"it follows acquired":  {[]config.HookEvent{acquired, rebound}, []string{"old acquired 0", "new acquired 0", "new rebound 0"}},
		"several are merged":   {[]config.HookEvent{rebound, rebound, rebound}, []string{"new rebound 2"}},
		"acquired is repeated": {[]config.HookEvent{rebound, acquired}, []string{"new rebound 0", "old acquired 0", "new acquired 0"}},
		"the address has left": {[]config.HookEvent{rebound, lost}, []string{"old lost 0", "new lost 0"}},
		"and has come back":    {[]config.HookEvent{rebound, lost, acquired}, []string{"old acquired 1", "new acquired 1"}},
	} {
		t.Run(name, func(t *testing.T) {
			list := hooks(5*time.Second, "old", "new")
			list[0].On = []config.HookEvent{acquired, lost}
			bubble(t, list, func(r *run) {
				r.set(time.Second, nil)
				r.Post(Event{Kind: config.HookFit, Address: vip})
				r.log()
				for _, kind := range test.events {
					r.Post(Event{Kind: kind, Address: vip})
					synctest.Wait()
				}
				time.Sleep(time.Minute)
				var want []string
				for _, text := range test.want {
					want = append(want, text+" "+vip.String())
				}
				assert.Equal(t, want, r.log())
			})
		})
	}
}

func TestReboundLeavesTheAddressServed(t *testing.T) {
	bubble(t, hooks(5*time.Second, "a"), func(r *run) {
		r.serve()
		r.each(config.HookRebound, vip)
		r.prepare(vip)
		assert.Equal(t, []string{"a pre_release 0 10.77.0.100"}, r.log())
	})
}

func TestReboundOfAGroup(t *testing.T) {
	grouped(t, []config.Hook{forWeb}, func(r *run) {
		r.each(config.HookAcquired, vip)
		assert.Empty(t, r.each(config.HookRebound, vip), "the group has not arrived")
		assert.Equal(t, []string{"acquired" + bothAddrs}, r.each(config.HookAcquired, vip2))
		assert.Equal(t, []string{"rebound" + bothAddrs}, r.each(config.HookRebound, vip2))
		assert.Empty(t, r.each(config.HookReleased, vip2))
		assert.Equal(t, []string{"rebound web 10.77.0.100"}, r.each(config.HookRebound, vip))
		assert.Equal(t, []string{"released" + bothAddrs}, r.each(config.HookReleased, vip))
	})
}
