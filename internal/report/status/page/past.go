package page

import (
	"context"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/printable"
	"github.com/consul-vip/consul-vip/internal/report/history"
	"github.com/consul-vip/consul-vip/internal/report/status"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

const (
	// Members write their journals soon after the locks have changed. For afterChange the page reads them for each
	// edition, and then every atRest.
	afterChange = 7 * time.Second
	atRest      = 30 * time.Second
	// journalsTimeout leaves the rest of viewTimeout to the agent.
	journalsTimeout = 500 * time.Millisecond
)

// past caches the history, which is read only while somebody looks at the page.
type past struct {
	keys          *leasestate.State
	changed, read time.Time // when the keys were new, and when the journals were read
	journals      []history.Journal

	events []history.Event // the newest first
	unread string          // why the journals are missing
}

// update reads the journals if they may have changed. store may be nil.
func (p *past) update(ctx context.Context, store history.Store, s *status.Snapshot) {
	now, fresh := time.Now(), s.Keys != p.keys
	if fresh {
		p.keys, p.changed = s.Keys, now
	}
	due := now.Sub(p.read) >= atRest || now.Sub(p.changed) < afterChange
	if store != nil && s.Consul.Answers && due {
		ctx, cancel := context.WithTimeout(ctx, journalsTimeout)
		defer cancel()
		journals, err := history.Read(ctx, store, s.Prefix)
		p.read, p.unread = now, ""
		if err == nil {
			p.journals, fresh = journals, true
		} else if p.journals == nil {
			p.unread = printable.Error(err)
		}
	}
	if fresh {
		p.events = history.Merge(p.journals, p.keys)
		slices.Reverse(p.events)
	}
}
