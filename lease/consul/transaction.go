package consul

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/consul/api"
)

const (
	// maxOps is the most operations that Consul takes in one transaction, since 1.14.0.
	maxOps = 128
	// maxShared limits the bytes of all values in a transaction that several requests share. By default Consul takes 512 KiB of
	// JSON (limits.txn_max_req_len). A request with more than maxShared is sent alone, so that its refusal affects no other
	// request.
	maxShared = 256 << 10
)

var (
	// ErrConflict is a transaction that Consul refused as a whole: nothing was
	// written.
	ErrConflict = errors.New("transaction refused")
	// ErrUnsent is a write that was abandoned before it was sent, or that Consul's rate limit has refused
	// without reading it.
	ErrUnsent = errors.New("not sent")
)

// Op is one operation of a transaction.
type Op = *api.KVTxnOp

// Unchanged makes Consul refuse the transaction unless a key still has this
// ModifyIndex; with index 0, unless the key still does not exist.
func Unchanged(key string, index uint64) Op {
	if index == 0 {
		return &api.KVTxnOp{Verb: api.KVCheckNotExists, Key: key}
	}
	return &api.KVTxnOp{Verb: api.KVCheckIndex, Key: key, Index: index}
}

// HeldBy makes Consul refuse the transaction unless the session is on the key.
func HeldBy(key, session string) Op {
	return &api.KVTxnOp{Verb: api.KVCheckSession, Key: key, Session: session}
}

// Acquire writes a lock and puts the session on it. Consul refuses it while another session is on the key. `consul lock`
// refuses a key without its flag, so both Acquire and Release set the flag.
func Acquire(key string, value []byte, session string) Op {
	return &api.KVTxnOp{Verb: api.KVLock, Key: key, Value: value, Flags: api.LockFlagValue, Session: session}
}

// Release writes a lock and takes the session off it. Consul refuses the operation unless the session is on the key, but
// accepts it from any client.
func Release(key string, value []byte, session string) Op {
	return &api.KVTxnOp{Verb: api.KVUnlock, Key: key, Value: value, Flags: api.LockFlagValue, Session: session}
}

// Enroll writes a key that is no lock and puts the session on it.
func Enroll(key string, value []byte, session string) Op {
	return &api.KVTxnOp{Verb: api.KVLock, Key: key, Value: value, Session: session}
}

// Set writes a key. A session on it stays.
func Set(key string, value []byte) Op {
	return &api.KVTxnOp{Verb: api.KVSet, Key: key, Value: value}
}

// Delete deletes a key. A key that does not exist is no conflict, so combine Delete with Unchanged or HeldBy if the key must
// exist.
func Delete(key string) Op { return &api.KVTxnOp{Verb: api.KVDelete, Key: key} }

// Commit writes ops, all or none, and returns the index they were written at. ErrConflict and ErrUnsent mean that nothing was
// written; after any other error the write may have been committed.
func (c *Client) Commit(ctx context.Context, ops ...Op) (uint64, error) {
	return c.writer.commit(ctx, common, &queuedWrite{ops: ops})
}

// CommitIf is Commit for a write that may become obsolete in the queue. If wanted returns false just before the write would be
// sent, nothing is sent, and the error is ErrUnsent. Another goroutine may call wanted, but not after CommitIf has returned; it
// must not block.
func (c *Client) CommitIf(ctx context.Context, wanted func() bool, ops ...Op) (uint64, error) {
	return c.writer.commit(ctx, common, &queuedWrite{ops: ops, wanted: wanted})
}

// DeleteUnchanged deletes a key as it was at index. The error is ErrConflict if
// the key has changed since or is gone. (Consul's own delete-cas reports success
// for a key that is gone.)
func (c *Client) DeleteUnchanged(ctx context.Context, key string, index uint64) error {
	_, err := c.Commit(ctx, Unchanged(key, index), Delete(key))
	return err
}

// Take is CommitIf for a transaction that steals a lock from a dead host. It gives up
// after [TakeTry], and never waits for another transaction that
// hangs: see slots.
func (c *Client) Take(ctx context.Context, wanted func() bool, ops ...Op) (uint64, error) {
	return c.writer.commit(ctx, stealing, &queuedWrite{ops: ops, wanted: wanted})
}

// writer writes to the KV store. Writes that arrive while two transactions are
// under way leave together in the next one: a hundred locks released at once cost
// a handful of Raft commits. It is safe for concurrent use.
type writer struct {
	api      *api.Client
	tenancy  tenancy
	denied   denials
	slots    slots
	ctx      context.Context
	cancel   context.CancelFunc
	underWay sync.WaitGroup // counts the transactions under way
	written  atomic.Uint64  // the highest index of a confirmed transaction in this history

	mu    sync.Mutex // guards all following fields, and the slotRequest of each request
	queue [classes][]*queuedWrite
}

// queuedWrite is what one caller wants written, all of it or nothing.
type queuedWrite struct {
	ops         []Op
	wanted      func() bool // see CommitIf; may be nil
	slotRequest *slotRequest
	done        chan struct{}
	index       uint64 // index and err are set before done is closed
	err         error
}

// size is the length of all values in bytes.
func (r *queuedWrite) size() (n int) {
	for _, op := range r.ops {
		n += len(op.Value)
	}
	return n
}

// writes reports whether any operation is more than a check.
func (r *queuedWrite) writes() bool {
	return slices.ContainsFunc(r.ops, func(op Op) bool {
		return op.Verb != api.KVCheckIndex && op.Verb != api.KVCheckSession && op.Verb != api.KVCheckNotExists
	})
}

func newWriter(client *api.Client, denied denials) *writer {
	w := &writer{api: client, denied: denied}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	w.slots.parent = w.ctx
	return w
}

// close ends the transactions under way and waits for them.
func (w *writer) close() {
	w.cancel()
	w.underWay.Wait()
}

// slot waits for a connection slot for a single read. The read must use the returned context, which ends if a steal needs the
// slot. The caller must call free afterwards.
func (w *writer) slot(ctx context.Context) (until context.Context, free func(), err error) {
	waiting := w.slots.enter(common)
	select {
	case s := <-waiting.granted:
		until, cancel := context.WithCancelCause(ctx)
		stop := context.AfterFunc(s.ctx, func() { cancel(context.Cause(s.ctx)) })
		return until, func() { stop(); cancel(nil); w.slots.free(s) }, nil
	case <-ctx.Done():
		w.slots.leave(waiting)
		return nil, nil, context.Cause(ctx)
	}
}

func (w *writer) commit(ctx context.Context, c class, r *queuedWrite) (uint64, error) {
	w.enqueue(c, r)
	for {
		select {
		case s := <-r.slotRequest.granted: // the caller that gets a slot sends the writes of all waiting callers
			runtime.Gosched() // so that writers that woke at the same time join the batch
			batch := w.nextBatch(c)
			w.underWay.Go(func() {
				defer w.slots.free(s)
				w.send(s, batch)
			})
			w.waitAgain(c, r)
		case <-r.done:
			return r.index, r.err
		case <-ctx.Done():
			if w.remove(c, r) {
				return 0, fmt.Errorf("writing %s: %w: %w", r.ops[0].Key, ErrUnsent, context.Cause(ctx))
			}
			return 0, fmt.Errorf("writing %s: %w", r.ops[0].Key, context.Cause(ctx))
		}
	}
}

func (w *writer) enqueue(c class, r *queuedWrite) {
	w.mu.Lock()
	defer w.mu.Unlock()
	r.done = make(chan struct{})
	w.queue[c] = append(w.queue[c], r)
	r.slotRequest = w.slots.enter(c)
}

// waitAgain queues r for another slot if earlier requests have filled the last transaction.
func (w *writer) waitAgain(c class, r *queuedWrite) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if slices.Contains(w.queue[c], r) {
		r.slotRequest = w.slots.enter(c)
	}
}

// nextBatch dequeues as many requests as fit into one transaction.
func (w *writer) nextBatch(c class) (batch []*queuedWrite) {
	w.mu.Lock()
	defer w.mu.Unlock()
	ops := 0
	size := 0
	n := 0
	for _, r := range w.queue[c] {
		if len(batch) > 0 && (ops+len(r.ops) > maxOps || size+r.size() > maxShared) {
			break
		}
		n++
		w.slots.leave(r.slotRequest)
		if r.wanted != nil && !r.wanted() {
			finish([]*queuedWrite{r}, 0, ErrUnsent)
			continue
		}
		ops += len(r.ops)
		size += r.size()
		batch = append(batch, r)
	}
	w.queue[c] = slices.Delete(w.queue[c], 0, n)
	return batch
}

// remove takes r out of the queue, and reports whether it was still there.
func (w *writer) remove(c class, r *queuedWrite) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	i := slices.Index(w.queue[c], r)
	if i < 0 {
		return false
	}
	w.queue[c] = slices.Delete(w.queue[c], i, i+1)
	w.slots.leave(r.slotRequest)
	return true
}

// send writes batch. It sends again without the requests that Consul names as the
// reason for a refusal, until each is written or refused.
func (w *writer) send(s *slot, batch []*queuedWrite) {
	ctx := s.ctx
	if s.class == stealing {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, TakeTry)
		defer cancel()
	}
	for len(batch) > 0 {
		index, refused, err := w.transact(ctx, batch)
		if err != nil || len(refused) == 0 {
			finish(batch, index, err)
			return
		}
		var rest []*queuedWrite
		for i, r := range batch {
			reasons, ok := refused[i]
			if !ok {
				rest = append(rest, r)
				continue
			}
			err := fmt.Errorf("%w: %s", ErrConflict, strings.Join(reasons, "; "))
			w.denied.report(err) // a missing permission may have caused the refusal
			finish(batch[i:i+1], 0, err)
		}
		batch = rest
	}
}

// finish tells the callers how their requests ended.
func finish(batch []*queuedWrite, index uint64, err error) {
	for _, r := range batch {
		r.index = index
		if err != nil {
			r.err = fmt.Errorf("writing %s: %w", r.ops[0].Key, err)
		}
		close(r.done)
	}
}

// transact runs one transaction. If Consul refuses it, refused has at least one entry: Consul's reasons, by the position in
// batch of the request that they concern.
func (w *writer) transact(ctx context.Context, batch []*queuedWrite) (index uint64, refused map[int][]string, err error) {
	once, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	var txn api.TxnOps
	var owner []int // for each operation, the position of its request in batch
	for i, r := range batch {
		for _, op := range r.ops {
			txn = append(txn, w.tenancy.operation(op))
			owner = append(owner, i)
		}
	}
	options := query(once)
	options.RequireConsistent = !slices.ContainsFunc(batch, (*queuedWrite).writes) // a transaction of checks alone bypasses Raft
	ok, resp, _, err := w.api.Txn().Txn(txn, options)
	switch {
	case err != nil && errors.Is(context.Cause(ctx), errPreempted):
		return 0, nil, errPreempted
	case err != nil:
		return 0, nil, err
	case !ok:
		refused = refusals(resp.Errors, owner)
		if len(refused) == 0 {
			err = errNoConsul
		}
		return 0, refused, err
	}
	for _, r := range resp.Results {
		if r != nil && r.KV != nil {
			index = max(index, r.KV.ModifyIndex)
		}
	}
	if index == 0 {
		return 0, nil, errNoConsul
	}
	w.wrote(index)
	return index, nil, nil
}

// wrote notes the index of a confirmed transaction.
func (w *writer) wrote(index uint64) {
	for before := w.written.Load(); index > before; before = w.written.Load() {
		if w.written.CompareAndSwap(before, index) {
			return
		}
	}
}

// refusals sorts Consul's reasons by the request that each operation belongs to.
func refusals(errs api.TxnErrors, owner []int) map[int][]string {
	refused := map[int][]string{}
	for _, e := range errs {
		if e != nil && e.OpIndex >= 0 && e.OpIndex < len(owner) {
			refused[owner[e.OpIndex]] = append(refused[owner[e.OpIndex]], e.What)
		}
	}
	return refused
}
