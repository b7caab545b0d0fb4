package lease

import (
	"bytes"
	"context"
	"errors"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/lib/latest"
	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

const (
	vip     = "10.77.0.100"
	lockKey = "p/10.77.0.100/.lock"
	ttl     = 30 * time.Second
)

var ours = testLock{Name: vip, Priority: 100, Owner: kv.Owner{Interface: "eth0", MAC: "02:00:00:00:00:01"}}

// testLock is all that a test says about a lock.
type testLock struct {
	Lock
	Terms
	fakeDelegate
}

// parts returns the arguments of Contend.
func (l testLock) parts() (Lock, Terms) {
	l.Delegate = l.fakeDelegate
	l.AsksStrangers = l.awaitStranger != nil
	return l.Lock, l.Terms
}

// fakeDelegate is a Delegate made of functions. Without them, every host answers and nothing is told of a kept lock.
type fakeDelegate struct {
	ownerServes   func(context.Context, kv.Record) bool
	awaitStranger func(ctx context.Context, mac string) bool
	memberAnswers func(ctx context.Context, node string) bool
	prepare       func(context.Context, error)
	kept          func()
}

func (d fakeDelegate) OwnerServes(ctx context.Context, r kv.Record) bool {
	return d.ownerServes == nil || d.ownerServes(ctx, r)
}

func (d fakeDelegate) AwaitStranger(ctx context.Context, mac string) bool {
	return d.awaitStranger(ctx, mac)
}

func (d fakeDelegate) MemberAnswers(ctx context.Context, node string) bool {
	return d.memberAnswers == nil || d.memberAnswers(ctx, node)
}

func (d fakeDelegate) Prepare(ctx context.Context, reason error) { d.prepare(ctx, reason) }

func (d fakeDelegate) Kept() {
	if d.kept != nil {
		d.kept()
	}
}

// instance is a Process at work on a fake Consul, in a synctest bubble.
type instance struct {
	t       *testing.T
	consul  *simconsul.Consul
	process *Process
	start   time.Time
	asleep  atomic.Int64 // time that the machine was suspended, unseen by Go's clock
	stop    func() error // ends Run and returns its error
	token   latest.Wake  // says that the ACL token has changed

	contenders map[string]*Contender
}

// A Process's timers never stop, so a bubble never deadlocks: without these limits, a test that
// waits in vain would run for ever.
const (
	waitLimit = 5 * time.Minute // for one event
	testLimit = time.Hour       // for a whole test
)

// watched runs test in a synctest bubble, for testLimit at most.
func watched(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		watchdog := time.AfterFunc(testLimit, func() {
			debug.SetTraceback("all")
			panic(t.Name() + " is still waiting after " + testLimit.String())
		})
		defer watchdog.Stop()
		t.Cleanup(func() {
			if t.Failed() {
				time.Sleep(time.Minute) // its agents end with the test's context
			}
		})
		test(t)
	})
}

// receive returns the next value of a channel, or fails the test if the event does not come.
func receive[T any](t *testing.T, from <-chan T, event string) (value T) {
	t.Helper()
	select {
	case value = <-from:
	case <-time.After(waitLimit):
		t.Fatalf("waited %s for %s", waitLimit, event)
	}
	synctest.Wait()
	return value
}

// bubble runs test with a Process whose boot-time clock is the bubble's.
func bubble(t *testing.T, test func(b *instance)) {
	t.Helper()
	bubbleLogging(t, hclog.NewNullLogger(), test)
}

// bubbleLogging is bubble with a logger.
func bubbleLogging(t *testing.T, log hclog.Logger, test func(b *instance)) {
	t.Helper()
	bubbleWith(t, func(c *Config) { c.Logger = log }, test)
}

// syncBuffer is a buffer for the lines of several goroutines.
type syncBuffer struct {
	mu    sync.Mutex // guards lines
	lines bytes.Buffer
}

func (b *syncBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.lines.Write(p)
}

func (b *syncBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.lines.String()
}

// bubbleWith is bubble with another configuration.
func bubbleWith(t *testing.T, change func(*Config), test func(b *instance)) {
	t.Helper()
	watched(t, func(t *testing.T) {
		b := &instance{t: t, consul: simconsul.New(t), start: time.Now().Add(1), token: latest.NewWake(), contenders: map[string]*Contender{}}
		client, closeClient := b.consul.Client(consul.Transport)
		defer closeClient()
		cfg := Config{
			Client: consul.New(client, b.token), Prefix: "p", Service: "s",
			SessionTTL: ttl, CheckTTL: 3 * time.Second, Version: "v", Logger: hclog.NewNullLogger(),
		}
		change(&cfg)
		b.process = New(cfg)
		b.process.now = func() time.Duration { return time.Since(b.start) + time.Duration(b.asleep.Load()) }
		defer b.runKeeper()()
		test(b)
		require.NoError(t, b.stop())
	})
}

// runKeeper runs the Process until stop, or the function that it returns.
func (b *instance) runKeeper() (cancel func()) {
	ctx, cancel := context.WithCancel(b.t.Context())
	ended := make(chan error, 1)
	go func() {
		time.Sleep(time.Nanosecond) // until the test waits for something: first it prepares Consul
		ended <- b.process.Run(ctx)
	}()
	b.stop = sync.OnceValue(func() error { cancel(); return <-ended })
	return cancel
}

// holdWhile acquires the lock, calls serve, and releases the lock with its result.
func holdWhile(ctx context.Context, c *Contender, serve func(context.Context, *Hold) Result) End {
	held, ok := c.Acquire(ctx)
	if !ok {
		return End{Kind: Stopped, Reason: context.Cause(ctx)}
	}
	return held.Release(serve(held.Context(), held))
}

// holdCall is one hold under way.
type holdCall struct {
	b      *instance
	held   chan *Hold
	lost   chan time.Duration // when fn's context ended, since the bubble's start
	result chan End
	cancel context.CancelCauseFunc
	ended  End // as fn saw it, to be read after result
}

// hold starts a hold whose function waits for the end of its context.
func (b *instance) hold() *holdCall { return b.holdLock(ours) }

func (b *instance) holdLock(lock testLock) *holdCall {
	ctx, cancel := context.WithCancelCause(b.t.Context())
	h := &holdCall{b: b, held: make(chan *Hold, 10), lost: make(chan time.Duration, 10), result: make(chan End, 1), cancel: cancel}
	c := b.contender(lock)
	go func() {
		defer close(h.result)
		end := holdWhile(ctx, c, func(ctx context.Context, held *Hold) Result {
			held.Bound(0)
			h.held <- held
			<-ctx.Done()
			h.ended = held.Ended()
			h.lost <- time.Since(b.start)
			return Result{}
		})
		if ctx.Err() != nil {
			b.close(lock.Name)
		}
		h.result <- end
	}()
	return h
}

// contender returns the Contender of a lock, with the given terms.
func (b *instance) contender(lock testLock) *Contender {
	c, ok := b.contenders[lock.Name]
	if !ok {
		c = b.process.Contend(lock.parts())
		b.contenders[lock.Name] = c
	}
	fixed, terms := lock.parts()
	assert.Equal(b.t, outline(c.lock), outline(fixed), "a Contender cannot change its Lock")
	c.Set(terms)
	return c
}

// outline is what can be compared of a test's Lock.
func outline(l Lock) []any {
	d := l.Delegate.(fakeDelegate)
	return []any{l.Service, l.Unbound, l.AsksStrangers, d.ownerServes != nil, d.memberAnswers != nil, d.prepare != nil, d.kept != nil}
}

func (b *instance) close(name string) {
	b.contenders[name].Close()
	delete(b.contenders, name)
}

// acquired waits until the lock is held.
func (h *holdCall) acquired() *Hold {
	h.b.t.Helper()
	return receive(h.b.t, h.held, "the lock")
}

// release ends the hold as a stop would and returns how it ended.
func (h *holdCall) release(why string) End {
	h.b.t.Helper()
	h.cancel(errors.New(why))
	return receive(h.b.t, h.result, "the end of the hold")
}

// stops ends the hold as a stop would, and requires that the lock was not lost.
func (h *holdCall) stops(why string) {
	h.b.t.Helper()
	end := h.release(why)
	require.Contains(h.b.t, []EndKind{Stopped, Transferred}, end.Kind, end.Reason)
}

// ends waits for the end of the hold, which has this kind, and returns its reason.
func (h *holdCall) ends(kind EndKind) error {
	h.b.t.Helper()
	end := receive(h.b.t, h.result, "the end of the hold")
	require.Equal(h.b.t, kind, end.Kind, end.Reason)
	return end.Reason
}

// run runs fn under the lock and returns how the hold ended.
func (b *instance) run(lock testLock, fn func(context.Context, *Hold) Result) End {
	return holdWhile(b.t.Context(), b.contender(lock), fn)
}

// holdUntil starts a hold whose function binds the address, and returns the given result when its context ends.
func (b *instance) holdUntil(returns Result) (serving <-chan struct{}, result <-chan End) {
	return b.holdBy(func(h *Hold) { h.Bound(0) }, returns)
}

// holdUnserved starts a hold whose function never binds the address.
func (b *instance) holdUnserved() (running <-chan struct{}, result <-chan End) {
	return b.holdBy(func(*Hold) {}, Result{})
}

func (b *instance) holdBy(begin func(*Hold), returns Result) (<-chan struct{}, <-chan End) {
	running, result := make(chan struct{}), make(chan End, 1)
	go func() {
		result <- b.run(ours, func(ctx context.Context, h *Hold) Result {
			begin(h)
			close(running)
			<-ctx.Done()
			return returns
		})
	}()
	return running, result
}

func (b *instance) record() kv.Record { return kv.ParseRecord(b.consul.Get(lockKey).Value) }
