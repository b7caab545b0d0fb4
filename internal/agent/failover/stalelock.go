package failover

import (
	"context"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// writeTime is how long a holder that has stopped serving gets to release its lock, before a standby frees the lock in its
// place.
const writeTime = 250 * time.Millisecond

// Why a standby frees a lock.
var (
	errStopped = cause.Outage.Errorf("it has stopped serving, and did not reach Consul")
	errSilent  = cause.DeadProcess.Errorf("the address has gone, and its owner did not reach Consul")
)

// staleLock is a lock whose holder cannot reach Consul's servers, and so cannot release it when it stops serving. If gossip still
// works, the session lasts for twice its TTL. So a standby that has Consul watches the address, and frees the lock.
type staleLock struct {
	index    uint64  // the lock's index when the owner signalled; 0 if no lock is being watched
	owner    station // the host that serves or has served, with its last signal
	due      time.Time
	polledAt time.Time // when this host polled the address; zero unless the poll awaits its answer
}

// noteSignal begins to watch the lock at a "serving" or "stopped" signal, and ends the watch at "holding". A signal alone never
// frees the lock, because anybody can forge a signal.
func (l *staleLock) noteSignal(from station, holder string, index uint64, period time.Duration) {
	switch {
	case from.node == "":
	case from.said.kind == kindServing:
		*l = staleLock{index: index, owner: from, due: from.at.Add(period + answerTime)}
	case from.said.kind == kindStopped && (from.node == holder || (from.node == l.owner.node && index == l.index)):
		*l = staleLock{index: index, owner: from, due: from.at.Add(writeTime - answerTime)}
	case from.said.kind == kindHolding: // the holder has Consul
		*l = staleLock{}
	}
}

// stepStaleLock polls the address of a holder that may have lost Consul, and frees the lock if nobody answers. It gives up when
// the lock changes, or once the kernel of a killed owner would have removed the address. answered is when the address was last
// heard.
func (e *Elector) stepStaleLock(ctx context.Context, keys *kv.State, s LocalState, answered time.Time) time.Duration {
	l := &e.staleLock
	lock := keys.Locks[e.name]
	period := e.cluster.period()
	// Just after this host has stolen the lock, the keys may still name the victim. An open Clearance shows that this host is
	// the holder.
	othersHold := lock.Session != "" && lock.Record.Node != e.cluster.locks.Node() && !e.clearing.Load()
	if !othersHold || lock.Index != l.index || time.Since(l.owner.at) > s.Lifetime+4*period {
		*l = staleLock{}
		return idle
	}
	switch {
	case time.Now().Before(l.due):
	case l.polledAt.IsZero():
		l.polledAt = time.Now()
		l.due = time.Now().Add(answerTime)
		e.messenger.tell(ctx, signal{kind: kindPoll}, l.owner)
	default:
		if answered.Before(l.polledAt) && e.mayBid(keys, s) {
			e.freeLock(ctx, keys)
		}
		l.polledAt, l.due = time.Time{}, l.polledAt.Add(period)
	}
	return time.Until(l.due)
}

// freeLock frees the lock after a proof, so that a standby whose own link has failed disturbs no owner. The next holder
// needs its own proof and the clearance, as after any lost session.
func (e *Elector) freeLock(ctx context.Context, keys *kv.State) {
	ctx, cancel := context.WithTimeout(ctx, e.proofTimeout())
	defer cancel()
	// The proof covers the lock's holder too, because the signal that began the watch may have come from a stand-in, while the
	// holder still serves.
	holder := keys.Locks[e.name].Record.Node
	if !e.proveWhileStale(ctx, e.staleLock.owner.node, holder) {
		return
	}
	reason := errSilent
	if e.staleLock.owner.said.kind == kindStopped {
		reason = errStopped
	}
	e.cluster.locks.Free(ctx, e.name, e.staleLock.index, reason)
}

// proveWhileStale reports whether the nodes have released the address. It gives up when the lock changes, because the proof
// would otherwise go on against the next owner.
func (e *Elector) proveWhileStale(ctx context.Context, nodes ...string) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	proved := make(chan bool)
	go func() { proved <- e.prove(ctx, nodes...) }()
	for {
		keys, changed := e.cluster.locks.State()
		if keys.Locks[e.name].Index != e.staleLock.index {
			cancel()
		}
		select {
		case ok := <-proved:
			return ok
		case <-changed:
		}
	}
}

// freeStoppedHolder lets a stand-in that reaches Consul free the lock, if the holder has signalled "stopped". The stand-in
// needs no proof of release, because its bid has included one.
func (e *Elector) freeStoppedHolder(ctx context.Context) {
	keys, _ := e.cluster.locks.State()
	l := e.staleLock
	_, holder := keys.Owner(e.name)
	if l.owner.said.kind != kindStopped || l.owner.node != holder || keys.Locks[e.name].Index != l.index || time.Since(l.owner.at) < writeTime {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	e.cluster.locks.Free(ctx, e.name, l.index, errStopped)
}
