package hook

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/system/command"
)

var (
	vip  = netip.MustParseAddr("10.77.0.100")
	vip2 = netip.MustParseAddr("fd77::100")
	vips = []config.VIP{{Prefix: netip.PrefixFrom(vip, 32)}, {Prefix: netip.PrefixFrom(vip2, 128)}}
	all  = []config.HookEvent{
		config.HookAcquired, config.HookRebound, config.HookPreRelease, config.HookReleased, config.HookLost,
		config.HookConflict, config.HookUnfit, config.HookFit,
	}
)

// run is a Runner at work, in a synctest bubble, whose programs only take time.
type run struct {
	*Runner
	mu    sync.Mutex
	ran   []string // the program and its event, skipped events and address
	takes time.Duration
	fails error
	most  int // that ran at the same time
	runs  int

	stop func()
}

func (r *run) start(ctx context.Context, s command.Spec) command.Result {
	r.mu.Lock()
	r.runs++
	r.most = max(r.most, r.runs)
	takes, fails := r.takes, r.fails
	r.ran = append(r.ran, strings.Join(append(slices.Clone(s.Args), value(s.Env, "EVENT"), value(s.Env, "SKIPPED"), value(s.Env, "ADDRESS")), " "))
	r.mu.Unlock()
	defer func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.runs--
	}()
	select {
	case <-time.After(takes):
		return command.Result{Err: fails}
	case <-ctx.Done():
		return command.Result{Err: context.Cause(ctx)}
	}
}

func value(env []string, name string) string {
	for _, v := range env {
		if text, ok := strings.CutPrefix(v, "CONSUL_VIP_HOOK_"+name+"="); ok {
			return text
		}
	}
	return "-"
}

// set changes what programs do.
func (r *run) set(takes time.Duration, fails error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.takes, r.fails = takes, fails
}

// log returns what has been run since the last call.
func (r *run) log() []string {
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	ran := r.ran
	r.ran = nil
	return ran
}

// serve posts the address's acquired event.
func (r *run) serve() {
	r.Post(Event{Kind: config.HookAcquired, Address: vip})
	r.log()
}

func bubble(t *testing.T, hooks []config.Hook, test func(r *run)) {
	t.Helper()
	synctest.Test(t, func(*testing.T) {
		r := &run{}
		r.Runner = New(hclog.NewNullLogger(), r.start)
		r.Set(hooks, vips)
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			_ = r.Run(ctx)
		}()
		r.stop = func() { cancel(); <-ended }
		test(r)
		r.stop()
	})
}

func hooks(timeout time.Duration, names ...string) (hooks []config.Hook) {
	for _, name := range names {
		hooks = append(hooks, config.Hook{Name: name, On: all, Command: []string{name}, Timeout: timeout})
	}
	return hooks
}

func TestHooksRunInOrder(t *testing.T) {
	list := hooks(5*time.Second, "a", "b", "c")
	list[1].On = []config.HookEvent{config.HookReleased}
	list[2].VIPs = []netip.Addr{vip2}
	bubble(t, list, func(r *run) {
		r.Post(Event{Kind: config.HookAcquired, Address: vip})
		assert.Equal(t, []string{"a acquired 0 10.77.0.100"}, r.log())
		r.Post(Event{Kind: config.HookReleased, Address: vip})
		assert.Equal(t, []string{"a released 0 10.77.0.100", "b released 0 10.77.0.100"}, r.log())
		r.Post(Event{Kind: config.HookFit, Address: vip2})
		assert.Equal(t, []string{"a fit 0 fd77::100", "c fit 0 fd77::100"}, r.log())
	})
}

// Of the events that arrive while a hook hangs, only the last one is reported.
func TestEventsMergeWhileAHookRuns(t *testing.T) {
	bubble(t, hooks(5*time.Second, "a"), func(r *run) {
		r.set(time.Second, nil)
		for _, kind := range []config.HookEvent{
			config.HookAcquired, config.HookUnfit, config.HookReleased, config.HookAcquired, config.HookFit, config.HookLost, config.HookUnfit,
		} {
			r.Post(Event{Kind: kind, Address: vip})
			synctest.Wait()
		}
		r.Post(Event{Kind: config.HookConflict, Address: vip2})
		assert.Equal(t, []string{"a acquired 0 10.77.0.100", "a conflict 0 fd77::100"}, r.log(), "another address does not wait")
		time.Sleep(1500 * time.Millisecond)
		assert.Equal(t, []string{"a lost 2 10.77.0.100"}, r.log())
		time.Sleep(time.Second)
		assert.Equal(t, []string{"a unfit 2 10.77.0.100"}, r.log())
		time.Sleep(time.Minute)
		assert.Empty(t, r.log())
	})
}

// A hook that fails or hangs delays later hooks by its timeout at most.
func TestHookHangs(t *testing.T) {
	for name, test := range map[string]struct {
		takes time.Duration
		fails error
		text  string
	}{
		"fails": {time.Second, errors.New("exit status 1"), "hook a: exit status 1\nhook b: exit status 1"},
		"hangs": {time.Hour, nil, "hook a: it took longer than its timeout\nhook b: it took longer than its timeout"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, hooks(5*time.Second, "a", "b"), func(r *run) {
				r.set(test.takes, test.fails)
				result := make(chan error, 1)
				began := time.Now()
				r.Post(Event{Kind: config.HookAcquired, Address: vip, Report: func(err error) { result <- err }})
				assert.EqualError(t, <-result, test.text)
				assert.Equal(t, 2*min(test.takes, 5*time.Second), time.Since(began))
				time.Sleep(time.Hour)
				assert.Len(t, r.log(), 2, "nothing is tried again")
			})
		})
	}
}

// With Insist, a failed hook is retried with growing pauses, until it succeeds or another event replaces it.
func TestInsist(t *testing.T) {
	for name, end := range map[string]func(r *run){
		"succeeds": func(r *run) { r.set(0, nil) },
		"released": func(r *run) { r.Post(Event{Kind: config.HookReleased, Address: vip}) },
		"removed":  func(r *run) { r.Set(nil, vips) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, hooks(5*time.Second, "a"), func(r *run) {
				r.set(0, errors.New("status 429"))
				var results []error
				var at []time.Duration
				began := time.Now()
				r.Post(Event{Kind: config.HookAcquired, Address: vip, Insist: true, Report: func(err error) {
					results, at = append(results, err), append(at, time.Since(began))
				}})
				time.Sleep(10 * time.Second)
				r.Post(Event{Kind: config.HookUnfit, Address: vip}) // of another category
				synctest.Sleep(2 * time.Minute)
				s := time.Second
				assert.Equal(t, []time.Duration{0, s, 3 * s, 7 * s, 15 * s, 31 * s, 61 * s, 91 * s, 121 * s}, at)
				assert.EqualError(t, results[0], "hook a: status 429")
				end(r)
				synctest.Sleep(time.Hour)
				assert.Equal(t, map[string]int{"succeeds": 10, "released": 9, "removed": 10}[name], len(at))
			})
		})
	}
}

// A reload replaces the failing hook, and the retries go on with the new one.
func TestInsistRetriesAReplacedHook(t *testing.T) {
	bubble(t, hooks(5*time.Second, "a", "b"), func(r *run) {
		r.set(0, errors.New("status 500"))
		var last error
		r.Post(Event{Kind: config.HookAcquired, Address: vip, Insist: true, Report: func(err error) { last = err }})
		time.Sleep(1500 * time.Millisecond)
		r.log()
		r.Set(hooks(5*time.Second, "c"), vips)
		time.Sleep(2 * time.Second)
		assert.Equal(t, []string{"c acquired 0 10.77.0.100"}, r.log())
		assert.EqualError(t, last, "hook c: status 500")
		r.set(0, nil)
		time.Sleep(time.Minute)
		assert.Equal(t, []string{"c acquired 0 10.77.0.100"}, r.log())
		assert.NoError(t, last)
	})
}

// A reload removes an address and its hook. That hook still runs for the released event.
func TestHooksOfARemovedAddress(t *testing.T) {
	list := hooks(5*time.Second, "a", "b")
	list[0].VIPs = []netip.Addr{vip}
	bubble(t, list, func(r *run) {
		r.serve()
		r.Set(list[1:], vips[1:])
		r.Await(context.Background(), Event{Kind: config.HookPreRelease, Address: vip})
		r.Post(Event{Kind: config.HookReleased, Address: vip})
		r.Post(Event{Kind: config.HookFit, Address: vip2})
		assert.ElementsMatch(t, []string{
			"a pre_release 0 10.77.0.100", "b pre_release 0 10.77.0.100",
			"a released 0 10.77.0.100", "b released 0 10.77.0.100", "b fit 0 fd77::100",
		}, r.log())
		r.Set(list[1:], vips)
		r.Post(Event{Kind: config.HookAcquired, Address: vip})
		assert.Equal(t, []string{"b acquired 0 10.77.0.100"}, r.log())
		r.Set(nil, vips)
		began := time.Now()
		r.Await(context.Background(), Event{Kind: config.HookPreRelease, Address: vip})
		assert.Zero(t, time.Since(began), "there is nothing to wait for")
	})
}

// Addresses may come and go for as long as the process runs. Only those that are still served keep their hooks.
func TestFormerAddressesAreForgotten(t *testing.T) {
	r := New(hclog.NewNullLogger(), nil)
	hooks := []config.Hook{{Name: "a", On: all}}
	r.Set(hooks, vips[:1])
	r.served[vip] = true
	for i := range 1000 {
		addr := netip.AddrFrom4([4]byte{10, 78, byte(i >> 8), byte(i)})
		r.Set(hooks, []config.VIP{{Prefix: netip.PrefixFrom(addr, 32)}})
	}
	require.LessOrEqual(t, len(r.former), 2)
	require.Contains(t, r.former, vip)
}

// The end of an ownership kills a running hook only if its event has Insist.
func TestInsistEndsWithTheOwnership(t *testing.T) {
	for insist, want := range map[bool]time.Duration{true: time.Second, false: 5 * time.Second} {
		bubble(t, hooks(5*time.Second, "a"), func(r *run) {
			r.set(time.Hour, nil)
			ended := make(chan error, 1)
			began := time.Now()
			r.Post(Event{Kind: config.HookAcquired, Address: vip, Insist: insist, Report: func(err error) { ended <- err }})
			time.Sleep(500 * time.Millisecond)
			r.Post(Event{Kind: config.HookUnfit, Address: vip})
			time.Sleep(500 * time.Millisecond)
			r.Post(Event{Kind: config.HookLost, Address: vip})
			assert.Error(t, <-ended)
			assert.Equal(t, want, time.Since(began))
			time.Sleep(time.Minute)
			assert.Equal(t, []string{"a acquired 0 10.77.0.100", "a unfit 0 10.77.0.100", "a lost 0 10.77.0.100"}, r.log())
		})
	}
}

// Only the hooks that failed are run again.
func TestInsistRetriesOnlyFailedHooks(t *testing.T) {
	bubble(t, hooks(5*time.Second, "a", "b"), func(r *run) {
		r.program = func(ctx context.Context, s command.Spec) command.Result {
			result := r.start(ctx, s)
			if s.Args[0] == "b" && len(r.ran) < 4 {
				result.Err = errors.New("status 500")
			}
			return result
		}
		r.Post(Event{Kind: config.HookAcquired, Address: vip, Insist: true})
		time.Sleep(time.Hour)
		assert.Equal(t, []string{"a acquired 0 10.77.0.100", "b acquired 0 10.77.0.100", "b acquired 0 10.77.0.100", "b acquired 0 10.77.0.100"}, r.log())
	})
}

// The later hooks of an Insist event neither delay its report nor spoil it.
func TestInsistReportsTheFirstHook(t *testing.T) {
	bubble(t, hooks(5*time.Second, "attach", "chat"), func(r *run) {
		r.program = func(ctx context.Context, s command.Spec) command.Result {
			if s.Args[0] == "chat" {
				<-ctx.Done()
			}
			return command.Result{Err: context.Cause(ctx)}
		}
		var reports atomic.Int32
		r.Post(Event{Kind: config.HookAcquired, Address: vip, Insist: true, Report: func(err error) {
			assert.NoError(t, err)
			reports.Add(1)
		}})
		synctest.Wait()
		assert.EqualValues(t, 1, reports.Load())
		synctest.Sleep(time.Minute)
		assert.Greater(t, r.Runs()["chat"].Failed, uint64(1), "it is retried all the same")
	})
}

// The retries of the acquired hook stop at pre_release. They start again if the address stays.
func TestInsistEndsBeforeARelease(t *testing.T) {
	bubble(t, hooks(5*time.Second, "a"), func(r *run) {
		r.set(0, errors.New("status 500"))
		acquired := Event{Kind: config.HookAcquired, Address: vip, Insist: true}
		r.Post(acquired)
		r.log()
		r.set(3*time.Second, errors.New("status 500"))
		r.Await(context.Background(), Event{Kind: config.HookPreRelease, Address: vip})
		time.Sleep(time.Second)
		assert.Equal(t, []string{"a pre_release 0 10.77.0.100"}, r.log())
		r.Post(acquired)
		time.Sleep(5 * time.Second)
		assert.Equal(t, []string{"a acquired 0 10.77.0.100", "a acquired 0 10.77.0.100"}, r.log())
	})
}

// The address is lost during a planned move. When the move is then cancelled, the acquired hook must not run again.
func TestStillEventIsDroppedAfterALoss(t *testing.T) {
	bubble(t, hooks(5*time.Second, "a"), func(r *run) {
		r.serve()
		stays := Event{Kind: config.HookAcquired, Address: vip, Still: true}
		r.Post(stays)
		assert.Equal(t, []string{"a acquired 0 10.77.0.100"}, r.log())
		r.Post(Event{Kind: config.HookLost, Address: vip})
		r.Post(stays)
		assert.Equal(t, []string{"a lost 0 10.77.0.100"}, r.log())
	})
}

func TestAwait(t *testing.T) {
	bubble(t, hooks(time.Minute, "a"), func(r *run) {
		r.serve()
		r.set(3*time.Second, nil)
		assert.Equal(t, time.Minute, r.Timeout(config.HookPreRelease, vip))
		began := time.Now()
		r.Await(context.Background(), Event{Kind: config.HookPreRelease, Address: vip})
		assert.Equal(t, 3*time.Second, time.Since(began))
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		r.Await(ctx, Event{Kind: config.HookPreRelease, Address: vip})
		assert.Equal(t, 4*time.Second, time.Since(began))
		synctest.Wait()
		assert.Zero(t, r.runs, "it was killed")

		r.Post(Event{Kind: config.HookLost, Address: vip})
		time.Sleep(time.Minute)
		r.log()
		began = time.Now()
		r.Await(context.Background(), Event{Kind: config.HookPreRelease, Address: vip})
		assert.Zero(t, time.Since(began))
		assert.Empty(t, r.log(), "the address has left")
	})
}

// At shutdown all queued events run without retries, and a hook that hangs cannot block the exit.
func TestShutdownRunsQueuedEvents(t *testing.T) {
	t.Run("runs", func(t *testing.T) {
		bubble(t, hooks(5*time.Second, "a"), func(r *run) {
			r.set(time.Second, errors.New("exit status 1"))
			r.Post(Event{Kind: config.HookAcquired, Address: vip})
			synctest.Wait()
			r.Post(Event{Kind: config.HookLost, Address: vip, Insist: true})
			began := time.Now()
			r.stop()
			assert.Equal(t, 2*time.Second, time.Since(began))
			assert.Equal(t, []string{"a acquired 0 10.77.0.100", "a lost 0 10.77.0.100"}, r.log())
		})
	})
	t.Run("waits for another try", func(t *testing.T) {
		bubble(t, hooks(5*time.Second, "a"), func(r *run) {
			r.set(0, errors.New("exit status 1"))
			r.Post(Event{Kind: config.HookAcquired, Address: vip, Insist: true})
			synctest.Wait()
			r.stop()
			assert.Len(t, r.log(), 1)
		})
	})
	t.Run("hangs", func(t *testing.T) {
		bubble(t, hooks(5*time.Second, "a"), func(r *run) {
			r.set(time.Hour, nil)
			for _, kind := range []config.HookEvent{config.HookAcquired, config.HookLost, config.HookFit} {
				r.Post(Event{Kind: kind, Address: vip})
				synctest.Wait()
			}
			began := time.Now()
			r.stop()
			assert.Equal(t, 10*time.Second, time.Since(began))
		})
	})
}

// The number of concurrent programs is limited, even if a thousand addresses arrive at once.
func TestManyAddresses(t *testing.T) {
	bubble(t, hooks(5*time.Second, "a"), func(r *run) {
		r.set(10*time.Millisecond, nil)
		for addr, i := vip, 0; i < 1000; addr, i = addr.Next(), i+1 {
			r.Post(Event{Kind: config.HookAcquired, Address: addr})
		}
		time.Sleep(time.Second)
		assert.Len(t, r.log(), 1000)
		assert.Equal(t, maxPrograms, r.most)
		assert.Empty(t, r.queues)
	})
}

func TestEnvironment(t *testing.T) {
	j := &job{skipped: 3, Event: Event{
		Kind: config.HookAcquired, Address: vip2, Interface: "eth0", Node: "h1", PreviousNode: "h2",
		Reason: "a\x00b\n\x1b[1m" + strings.Repeat("é", 2000),
	}}
	env := environment([]string{"PATH=/bin", "CONSUL_VIP_LOG_LEVEL=debug", "CONSUL_VIP_HOOK_EVENT=x", "CONSUL_HTTP_TOKEN=t"}, j)
	reason := value(env, "REASON")
	assert.True(t, strings.HasPrefix(reason, "a b  [1mé"), reason)
	assert.LessOrEqual(t, len(reason), maxValue)
	assert.Equal(t, []string{
		"PATH=/bin", "CONSUL_HTTP_TOKEN=t", "CONSUL_VIP_HOOK_EVENT=acquired", "CONSUL_VIP_HOOK_ADDRESS=fd77::100", "CONSUL_VIP_HOOK_FAMILY=ipv6",
		"CONSUL_VIP_HOOK_INTERFACE=eth0", "CONSUL_VIP_HOOK_NODE=h1", "CONSUL_VIP_HOOK_REASON=" + reason,
		"CONSUL_VIP_HOOK_PREVIOUS_NODE=h2", "CONSUL_VIP_HOOK_SKIPPED=3",
	}, env)
}

// A real program receives the hook's environment.
func TestRealProgram(t *testing.T) {
	file := filepath.Join(t.TempDir(), "out")
	r := New(hclog.NewNullLogger(), command.Run)
	r.Set([]config.Hook{{Name: "a", On: all, Timeout: time.Minute, Command: []string{"sh", "-c", `echo "$CONSUL_VIP_HOOK_EVENT $CONSUL_VIP_HOOK_ADDRESS" >>` + file + "; exit 3"}}}, vips)
	ctx, cancel := context.WithCancel(t.Context())
	result := make(chan error, 1)
	r.Post(Event{Kind: config.HookLost, Address: vip, Report: func(err error) { result <- err }})
	cancel()
	require.NoError(t, r.Run(ctx))
	require.EqualError(t, <-result, "hook a: exit status 3")
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, "lost 10.77.0.100\n", string(text))
}
