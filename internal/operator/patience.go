package operator

import (
	"context"
	"time"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// longestAttachment limits the wait for a hook, in case its agent never reports. It is enough for three runs with the longest timeout.
const longestAttachment = 20 * time.Minute

// patience is a command's time limit, which does not run while a hook attaches an address for which the command waits. The command's
// goroutine owns it.
type patience struct {
	limit     time.Duration
	timer     *time.Timer
	suspended bool

	holders map[string]string // by address: the node that was last seen attaching it
	over    map[turn]bool
}

// turn is the time in which one node tries to attach an address. While the hook fails, the hosts take turns without end. So only
// the first turn of each node suspends the limit.
type turn struct{ vip, node string }

// WithPatience is like [context.WithTimeoutCause] for o's next command. But a hook that attaches an address has its own timeout,
// so the limit begins anew when that hook has succeeded, or has failed for a short turn on each node that tries. From now on,
// o runs one command at a time.
func (o *Operator) WithPatience(parent context.Context, limit time.Duration, cause error) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	p := &patience{limit: limit, timer: time.AfterFunc(limit, func() { cancel(cause) }), holders: map[string]string{}, over: map[turn]bool{}}
	o.patience = p
	return ctx, func() {
		p.timer.Stop()
		cancel(nil)
	}
}

// allowForHooks suspends or resumes the limit, unless p is nil. s is nil if Consul does not answer.
func (p *patience) allowForHooks(s *kv.State, vips []string) {
	if p == nil {
		return
	}
	suspend := false
	for _, vip := range vips {
		if s != nil && s.Attaching(vip) && p.inFirstTurn(s, vip) {
			suspend = true
		}
	}
	if suspend == p.suspended {
		return
	}
	p.suspended = suspend
	if suspend {
		p.timer.Reset(longestAttachment)
	} else {
		p.timer.Reset(p.limit)
	}
}

// inFirstTurn notes which node attaches an address, and reports whether to wait for that node's hook.
func (p *patience) inFirstTurn(s *kv.State, vip string) bool {
	node := s.ServedBy(vip)
	if before := p.holders[vip]; before != node {
		p.over[turn{vip, before}] = true
		p.holders[vip] = node
	}
	return !p.over[turn{vip, node}] && s.FailingMeans(vip).Kind != kv.Unattached
}
