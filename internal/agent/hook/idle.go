package hook

import "context"

// AwaitIdle returns true once the hooks of all events so far have run, apart from retries, and false if ctx ends first.
func (r *Runner) AwaitIdle(ctx context.Context) bool {
	for {
		_, finished := r.finished.Get()
		if r.idle() {
			return true
		}
		select {
		case <-finished:
		case <-ctx.Done():
			return false
		}
	}
}

func (r *Runner) idle() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, q := range r.queues {
		if q.running || len(q.jobs) > 0 {
			return false
		}
	}
	for _, g := range r.groups {
		if g.arriving != nil && len(g.hooks) > 0 {
			return false
		}
	}
	return true
}
