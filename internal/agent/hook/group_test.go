package hook

import (
	"context"
	"net/netip"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/system/command"
)

var (
	web     = []config.VIP{{Prefix: vips[0].Prefix, Group: "web", Require: []string{"up"}}, {Prefix: vips[1].Prefix, Group: "web", Require: []string{"up"}}}
	forWeb  = config.Hook{Name: "web", On: all, Command: []string{"web"}, Timeout: 5 * time.Second, Groups: []string{"web"}}
	slowOne = config.Hook{Name: "slow", On: []config.HookEvent{config.HookPreRelease}, Command: []string{"slow"}, Timeout: 9 * time.Second, VIPs: []netip.Addr{vip}}
)

const bothAddrs = " web 10.77.0.100 fd77::100"

// grouped runs test with the group "web" of vip and vip2. The program "slow" takes 3 s, and "hangs" until it is killed.
func grouped(t *testing.T, hooks []config.Hook, test func(r *run)) {
	synctest.Test(t, func(*testing.T) {
		r := &run{}
		r.Runner = New(hclog.NewNullLogger(), func(ctx context.Context, s command.Spec) command.Result {
			r.mu.Lock()
			r.ran = append(r.ran, strings.Join([]string{value(s.Env, "EVENT"), value(s.Env, "ADDRESS") + value(s.Env, "GROUP"), value(s.Env, "ADDRESSES")}, " "))
			r.mu.Unlock()
			switch s.Args[0] {
			case "slow":
				time.Sleep(3 * time.Second)
			case "hangs":
				<-ctx.Done()
			}
			return command.Result{}
		})
		r.Set(hooks, web)
		ctx, cancel := context.WithCancel(context.Background())
		var running sync.WaitGroup
		running.Go(func() { _ = r.Run(ctx) })
		test(r)
		cancel()
		running.Wait()
	})
}

// each posts an event for the addresses, and returns what has run.
func (r *run) each(kind config.HookEvent, addrs ...netip.Addr) []string {
	for _, addr := range addrs {
		r.Post(Event{Kind: kind, Address: addr})
	}
	return r.log()
}

// prepare awaits pre_release for the addresses at once, and returns how long each has waited.
func (r *run) prepare(addrs ...netip.Addr) []time.Duration {
	began, took := time.Now(), make([]time.Duration, len(addrs))
	var all sync.WaitGroup
	for i, addr := range addrs {
		all.Go(func() {
			r.Await(context.Background(), Event{Kind: config.HookPreRelease, Address: addr})
			took[i] = time.Since(began)
		})
	}
	all.Wait()
	return took
}

func TestHooksRunOnceForAGroup(t *testing.T) {
	grouped(t, []config.Hook{forWeb}, func(r *run) {
		assert.Equal(t, []string{"fit" + bothAddrs}, r.each(config.HookFit, vip, vip2))
		assert.Empty(t, r.each(config.HookAcquired, vip2))
		assert.Equal(t, []string{"acquired" + bothAddrs}, r.each(config.HookAcquired, vip))
		time.Sleep(time.Minute)
		assert.Equal(t, []string{"unfit" + bothAddrs}, r.each(config.HookUnfit, vip, vip2))

		assert.Equal(t, []time.Duration{0, 0}, r.prepare(vip, vip2))
		assert.Equal(t, []string{"pre_release" + bothAddrs}, r.log())
		r.Post(Event{Kind: config.HookAcquired, Address: vip, Still: true})
		r.Post(Event{Kind: config.HookAcquired, Address: vip2, Still: true})
		assert.Equal(t, []string{"acquired" + bothAddrs}, r.log())

		assert.Empty(t, r.each(config.HookReleased, vip))
		assert.Equal(t, []string{"released" + bothAddrs}, r.each(config.HookReleased, vip2))
	})
}

func TestGroupWithoutOneAddress(t *testing.T) {
	grouped(t, []config.Hook{forWeb}, func(r *run) {
		assert.Empty(t, r.each(config.HookAcquired, vip))
		assert.Empty(t, r.each(config.HookReleased, vip), "it has passed through")
		time.Sleep(time.Minute)
		assert.Empty(t, r.each(config.HookAcquired, vip))
		time.Sleep(arrivalWait)
		assert.Equal(t, []string{"acquired web 10.77.0.100"}, r.log())
		assert.Equal(t, []string{"acquired" + bothAddrs}, r.each(config.HookAcquired, vip2))

		assert.Equal(t, []time.Duration{departureWait}, r.prepare(vip2))
		assert.Empty(t, r.each(config.HookReleased, vip2), "the group stays")
	})
}

func TestGroupThatFollowsALostAddressIsLost(t *testing.T) {
	grouped(t, []config.Hook{forWeb}, func(r *run) {
		r.each(config.HookAcquired, vip, vip2)
		assert.Empty(t, r.each(config.HookLost, vip2))
		assert.Equal(t, []time.Duration{0}, r.prepare(vip))
		assert.Equal(t, []string{"pre_release web 10.77.0.100", "lost" + bothAddrs}, r.each(config.HookReleased, vip))
		r.each(config.HookAcquired, vip, vip2)
		assert.Equal(t, []string{"released" + bothAddrs}, r.each(config.HookReleased, vip, vip2))
	})
}

func TestGroupWaitsForTheHookOfOneAddress(t *testing.T) {
	grouped(t, []config.Hook{slowOne}, func(r *run) {
		r.each(config.HookAcquired, vip, vip2)
		assert.Equal(t, slowOne.Timeout+departureWait, r.Timeout(config.HookPreRelease, vip2))
		assert.Equal(t, []time.Duration{3 * time.Second, 3 * time.Second}, r.prepare(vip, vip2))
		assert.Equal(t, []string{"pre_release 10.77.0.100- -"}, r.log())
		r.Set(nil, web)
		assert.Zero(t, r.Timeout(config.HookPreRelease, vip2))
	})
}

func TestGroupAndReloads(t *testing.T) {
	grouped(t, []config.Hook{forWeb}, func(r *run) {
		r.each(config.HookAcquired, vip, vip2)
		r.Set(nil, nil)
		assert.Equal(t, []string{"released" + bothAddrs}, r.each(config.HookReleased, vip, vip2), "a removed group keeps its hooks")

		r.Set(nil, vips)
		r.each(config.HookAcquired, vip, vip2)
		r.Set([]config.Hook{forWeb}, web)
		assert.Empty(t, r.log(), "a reload is no event")

		r.Set([]config.Hook{forWeb}, slices.Clone(web[:1]))
		assert.Empty(t, r.each(config.HookReleased, vip2))
		assert.Len(t, r.each(config.HookReleased, vip), 1)
		assert.Equal(t, []string{"acquired web 10.77.0.100"}, r.each(config.HookAcquired, vip), "nothing is missing")
	})
}

// A group's events hold the mutex that every address needs, so each must not walk the whole group.
func TestWorkForAGroupIsLinear(t *testing.T) {
	const size = 2000
	var large []config.VIP
	var addrs []netip.Addr
	for addr := vip; len(addrs) < size; addr = addr.Next() {
		large, addrs = append(large, config.VIP{Prefix: netip.PrefixFrom(addr, 32), Group: "web"}), append(addrs, addr)
	}
	hooks := []config.Hook{forWeb}
	grouped(t, hooks, func(r *run) {
		r.Set(hooks, large)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		assert.Equal(t, []string{"acquired web " + joinAddrs(addrs)}, r.each(config.HookAcquired, addrs...))
		r.prepare(addrs...)
		assert.Equal(t, []string{"pre_release web " + joinAddrs(addrs)}, r.log())
		r.Set(hooks, nil)
		assert.Equal(t, []string{"released web " + joinAddrs(addrs)}, r.each(config.HookReleased, addrs...))
		runtime.ReadMemStats(&after)
		assert.Less(t, (after.TotalAlloc-before.TotalAlloc)/size, uint64(20_000), "allocated bytes for each address")
	})
}

func TestContestRepeatsAcquiredOnceForAGroup(t *testing.T) {
	grouped(t, []config.Hook{forWeb}, func(r *run) {
		r.each(config.HookAcquired, vip, vip2)
		for range 2 {
			time.Sleep(time.Minute)
			r.Post(Event{Kind: config.HookAcquired, Address: vip, Still: true, Contested: true})
			r.Post(Event{Kind: config.HookAcquired, Address: vip2, Still: true, Contested: true})
			assert.Equal(t, []string{"acquired" + bothAddrs}, r.log())
		}
	})
}

func TestGroupOfThePreviousProcess(t *testing.T) {
	grouped(t, []config.Hook{forWeb}, func(r *run) {
		assert.Equal(t, []string{"lost" + bothAddrs}, r.each(config.HookLost, vip))
		assert.Empty(t, r.each(config.HookLost, vip2))
	})
	grouped(t, []config.Hook{forWeb}, func(r *run) {
		r.each(config.HookLost, vip)
		r.Post(Event{Kind: config.HookAcquired, Address: vip2, Done: true})
		assert.Empty(t, r.each(config.HookReleased, vip2), "the group has left already")
	})
}

func TestStandbyOfAGroup(t *testing.T) {
	on := []config.HookEvent{config.HookStandby, config.HookAcquired}
	ofGroup := config.Hook{Name: "web", On: on, Command: []string{"web"}, Timeout: time.Second, Groups: []string{"web"}}
	standby := func(addr netip.Addr) Event { return Event{Kind: config.HookStandby, Address: addr} }
	grouped(t, []config.Hook{ofGroup}, func(r *run) {
		r.StandBy([]Event{standby(vip), standby(vip2)})
		assert.Equal(t, []string{"standby" + bothAddrs, "acquired" + bothAddrs}, r.each(config.HookAcquired, vip, vip2))
	})
	grouped(t, []config.Hook{ofGroup}, func(r *run) {
		r.StandBy([]Event{standby(vip2)}) // the other address has no interface
		assert.Equal(t, []string{"standby web fd77::100"}, r.log())
	})
}

// A standby hook of one address may stop the service that the acquired hook of another address or of a group starts.
func TestOtherHooksWaitForStandby(t *testing.T) {
	const timeout = 5 * time.Second
	start := config.Hook{Name: "start", On: all, Command: []string{"start"}, Timeout: time.Second, VIPs: []netip.Addr{vip}, Groups: []string{"web"}}
	for name, test := range map[string]struct {
		program string
		waits   time.Duration
		last    config.HookEvent
	}{
		"a slow hook":             {"slow", 3 * time.Second, config.HookAcquired},
		"a hook that hangs":       {"hangs", timeout, config.HookAcquired},
		"the addresses have left": {"slow", 3 * time.Second, config.HookLost},
	} {
		t.Run(name, func(t *testing.T) {
			stop := config.Hook{Name: "stop", On: []config.HookEvent{config.HookStandby}, Command: []string{test.program}, Timeout: timeout, VIPs: []netip.Addr{vip2}}
			grouped(t, []config.Hook{stop, start}, func(r *run) {
				r.StandBy([]Event{{Kind: config.HookStandby, Address: vip}, {Kind: config.HookStandby, Address: vip2}})
				assert.Len(t, r.log(), 1)
				assert.Empty(t, r.each(config.HookAcquired, vip, vip2))
				if test.last != config.HookAcquired {
					assert.Empty(t, r.each(test.last, vip, vip2))
				}
				time.Sleep(test.waits - time.Millisecond)
				assert.Empty(t, r.log())
				time.Sleep(time.Millisecond)
				assert.ElementsMatch(t, []string{string(test.last) + " 10.77.0.100- -", string(test.last) + bothAddrs}, r.log())
			})
		})
	}
}

func TestStandbyAfterOtherEvents(t *testing.T) {
	on := []config.HookEvent{config.HookStandby, config.HookFit, config.HookUnfit}
	hooks := []config.Hook{{Name: "a", On: on, Command: []string{"a"}, Timeout: 5 * time.Second}}
	bubble(t, hooks, func(r *run) {
		r.set(time.Second, nil)
		r.Post(Event{Kind: config.HookUnfit, Address: vip})
		r.log()
		r.Post(Event{Kind: config.HookFit, Address: vip})
		r.StandBy([]Event{{Kind: config.HookStandby, Address: vip}})
		time.Sleep(time.Minute)
		assert.Equal(t, []string{"a fit 0 10.77.0.100", "a standby 0 10.77.0.100"}, r.log())
	})
	bubble(t, hooks, func(r *run) {
		r.serve()
		r.StandBy([]Event{{Kind: config.HookStandby, Address: vip2}})
		assert.Empty(t, r.log(), "the host serves another address")
	})
}
