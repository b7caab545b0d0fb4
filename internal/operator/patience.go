package operator

import (
	"context"
	"slices"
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
}

// WithPatience is like [context.WithTimeoutCause] for o's next command. But a hook that attaches an address has its own timeout,
// so the limit begins anew when that hook has succeeded, or has failed too often. From now on, o runs one command at a time.
func (o *Operator) WithPatience(parent context.Context, limit time.Duration, cause error) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	p := &patience{limit: limit, timer: time.AfterFunc(limit, func() { cancel(cause) })}
	o.patience = p
	return ctx, func() {
		p.timer.Stop()
		cancel(nil)
	}
}

// allowForHooks suspends or resumes the limit, unless p is nil. s is nil if Consul does not answer.
func (p *patience) allowForHooks(s *kv.State, vips []string) {
	suspend := s != nil && slices.ContainsFunc(vips, func(vip string) bool {
		return s.Attaching(vip) && s.FailingMeans(vip).Kind != kv.Unattached
	})
	if p == nil || suspend == p.suspended {
		return
	}
	p.suspended = suspend
	if suspend {
		p.timer.Reset(longestAttachment)
	} else {
		p.timer.Reset(p.limit)
	}
}
