// Package operator is what an operator's commands do: it shows what the agents
// below a prefix keep in Consul, and writes the keys by which an operator tells
// them what to do. It has no session and takes part in nothing; its [kv.State]
// is the agents' own, so that it comes to the same conclusions.
//
// A command reads before it writes and refuses what cannot come true. Then it
// writes or deletes one key and follows the keys until it sees the result. No
// goroutine outlives a call.
//
// Every command that takes an address also takes the name of a group. Either way the whole
// group moves; only [Operator.Withhold] can concern one of its addresses alone.
package operator

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// ErrPending means that the key is written, but that the result was not seen
// before the context ended.
var ErrPending = errors.New("not done yet")

// errOverruled means that the key is not as the command has written it, so what it waits for
// may never come.
var errOverruled = errors.New("another client has overridden the request")

// writeTimeout bounds a write after the command's own context has ended.
const writeTimeout = 5 * time.Second

// Operator sees and steers the agents below a prefix. Its methods are safe for
// concurrent use, except after [Operator.WithPatience].
//
// Seeing needs read access to the keys, and to sessions for the name of a foreign
// one; steering needs write access to the keys.
type Operator struct {
	consul *consul.Client
	keys   kv.Keys

	patience *patience // nil without WithPatience

	foreign atomic.Pointer[map[string]consul.Session] // those that hold foreign locks, by ID
}

// New returns an Operator for the agents that have this prefix.
func New(client *consul.Client, prefix string) *Operator {
	return &Operator{consul: client, keys: kv.NewKeys(prefix)}
}

// Outcome is the owner of an address after a command.
type Outcome struct {
	VIP string // or the group, if the command has named that
	// Group is the group that the command has concerned; empty: only the address.
	Group string
	From  string // the node that held it before; empty: none
	// FromForeign says that another program held it before.
	FromForeign bool
	State       string // kv.StatusHeld, StatusForeign, StatusFree or StatusUnknown
	Node        string // the node that holds it now, with kv.StatusHeld
	// Took is the time from the writing of the key until Consul showed this.
	Took time.Duration
}

// command is one command about one address under way.
type command struct {
	target
	began time.Time
	from  string // the node that held the address before
	// foreign says that another program held it before.
	foreign bool
}

func begin(s *kv.State, t target) command {
	status, from := s.Owner(t.vip)
	return command{target: t, began: time.Now(), from: from, foreign: status == kv.StatusForeign}
}

// outcome is the result that s shows.
func (c command) outcome(s *kv.State) Outcome {
	status, node := s.Owner(c.vip)
	return Outcome{VIP: c.name, Group: c.group, From: c.from, FromForeign: c.foreign, State: status, Node: node, Took: time.Since(c.began)}
}

// pending is the outcome of a command whose result was not seen.
func (c command) pending() Outcome { return Outcome{VIP: c.name, Group: c.group, From: c.from} }

// put writes keys and returns the index of the write. It deletes each key first, because Consul ignores a write of the same
// value, and a repeated command must have an effect: a new pin, for example, makes the node try a contested address at once.
//
// It waits for Consul's answer beyond the end of ctx, because the caller must withdraw or name what it has written.
func (o *Operator) put(ctx context.Context, value string, keys ...string) (uint64, error) {
	ctx = context.WithoutCancel(ctx) // the client limits each transaction
	var ops []consul.Op
	for _, key := range keys {
		ops = append(ops, consul.Delete(key), consul.Set(key, []byte(value)))
	}
	index, err := o.consul.Commit(ctx, ops...)
	if consul.IsOutage(err) && !errors.Is(err, consul.ErrUnsent) {
		err = fmt.Errorf("%w; the key may be written all the same", err)
	}
	return index, o.explain(ctx, err, consul.Permission{Resource: "key", Access: "write", Segment: keys[0]})
}

// remove deletes a key as it was at index. The error is consul.ErrConflict if it
// has changed since or is gone.
func (o *Operator) remove(ctx context.Context, key string, index uint64) error {
	err := o.consul.DeleteUnchanged(ctx, key, index)
	return o.explain(ctx, err, consul.Permission{Resource: "key", Access: "write", Segment: key})
}

// ensureRemoved is remove, but also succeeds if another client has just deleted the key.
func (o *Operator) ensureRemoved(ctx context.Context, key string, index uint64) error {
	err := o.remove(ctx, key, index)
	if errors.Is(err, consul.ErrConflict) {
		if now, readErr := o.consul.ReadLock(ctx, key); readErr == nil && now.Index == 0 {
			return nil
		}
	}
	return err
}

// explain replaces err by the permission that the token lacks, if that is why
// Consul has refused a request.
func (o *Operator) explain(ctx context.Context, err error, needed consul.Permission) error {
	if !consul.MayLackPermission(err) {
		return err
	}
	if lacking := o.lacking(ctx, needed); lacking != nil {
		return lacking
	}
	return err
}

// lacking is an error if the token is known to lack a permission.
func (o *Operator) lacking(ctx context.Context, needed consul.Permission) error {
	lacking, err := o.consul.Lacking(ctx, []consul.Permission{needed})
	switch {
	case errors.Is(err, consul.ErrUnknownToken):
		return err
	case len(lacking) > 0:
		return errors.New(strings.Join(consul.Rules(lacking), "; "))
	}
	return nil
}

// seen passes on the result of a read, or names the missing permission. It also checks after an empty list, because that is
// how Consul answers a request without a token.
func (o *Operator) seen(ctx context.Context, s *kv.State, err error) (*kv.State, error) {
	needed := consul.Permission{Resource: "key", Access: "read", Segment: o.keys.Folder()}
	if err == nil && s.Count == 0 {
		err = o.lacking(ctx, needed)
	}
	if err != nil {
		return nil, o.explain(ctx, err, needed)
	}
	return s, nil
}

// State reads the keys as they are now. It is incomplete if the token may not read them
// all, see kv.State.Filtered.
func (o *Operator) State(ctx context.Context) (*kv.State, error) {
	s, err := o.consul.List(ctx, o.keys)
	return o.seen(ctx, s, err)
}

// readKnown is read for an address or a group that must be known.
func (o *Operator) readKnown(ctx context.Context, name string) (*kv.State, target, error) {
	s, err := o.State(ctx)
	if err != nil {
		return nil, target{}, err
	}
	t, err := resolve(s, name)
	return s, t, err
}

// absent returns ErrIncomplete if ACLs may have hidden a key that s lacks, and otherwise nil.
func absent(s *kv.State) error {
	if s.Filtered {
		return kv.ErrIncomplete
	}
	return nil
}

// states yields the keys, now and whenever they change, and an error for each
// failed try, until ctx ends.
func (o *Operator) states(ctx context.Context) iter.Seq2[*kv.State, error] {
	start := time.Now()
	now := func() time.Duration { return time.Since(start) }
	return func(yield func(*kv.State, error) bool) {
		var last *kv.State // nil after an error
		for a, err := range o.consul.Follow(ctx, o.keys, now, nil) {
			if err == nil && a.State == last {
				continue
			}
			last = a.State
			if !yield(o.seen(ctx, a.State, err)) {
				return
			}
		}
	}
}

// await returns the first State that done accepts. If ctx ends before, it returns
// the last one that it saw, with an error that is ErrPending and tells the
// situation of vip.
func (o *Operator) await(ctx context.Context, vip string, done func(*kv.State) bool) (*kv.State, error) {
	var (
		last   *kv.State
		failed error // the last try
	)
	for s, err := range o.states(ctx) {
		failed = err
		if err != nil {
			o.patience.allowForHooks(nil, nil)
			continue
		}
		o.patience.allowForHooks(s, s.Together(vip))
		last = s
		if done(s) {
			return s, nil
		}
	}
	cause := context.Cause(ctx)
	switch {
	case failed != nil:
		return last, fmt.Errorf("%s: %w: %w; Consul does not answer: %w", vip, ErrPending, cause, failed)
	case last == nil:
		return nil, fmt.Errorf("%s: %w: %w", vip, ErrPending, cause)
	}
	return last, fmt.Errorf("%s: %w: %s; %w", vip, ErrPending, last.Situation(vip), cause)
}

// awaitPinned is await after the address vip was pinned to node. The error is errOverruled if
// the pin was changed or deleted before done accepted a State.
func (o *Operator) awaitPinned(ctx context.Context, vip, node string, done func(*kv.State) bool) (*kv.State, error) {
	s, err := o.await(ctx, vip, func(s *kv.State) bool {
		pin, there := s.Pins[vip]
		return done(s) || (pin.Node != node && (there || !s.Filtered))
	})
	if err == nil && !done(s) {
		return nil, fmt.Errorf("%s: %w: %s", vip, errOverruled, s.Situation(vip))
	}
	return s, err
}
