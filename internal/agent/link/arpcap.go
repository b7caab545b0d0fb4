package link

import (
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// ARPCap keeps this host within its share of max_arp_rate. The zero ARPCap is no limit.
//
// If the members probe in rotation, each round of a proof takes up to 1.4 s longer for each host that owns addresses.
type ARPCap struct {
	rate    int
	budgets map[announcer.Family]*announcer.Budget
	// lingers is how long a host counts after it has left the keys. Its session may have ended without its knowledge,
	// but after session_ttl it has no lock, and so proves nothing.
	lingers time.Duration

	// Owned by the loop.
	counted map[string]time.Time // by node: until when it counts, or zero while it is in the keys
	due     <-chan time.Time     // fires when a host that has left stops counting, so that Follow gives its share to the others
	rotates bool                 // the hosts took turns to probe at the last Follow, which warns only when that begins
}

// NewARPCap returns the limit of a configuration.
func NewARPCap(cfg *config.Config) *ARPCap {
	if cfg.MaxARPRate == 0 {
		return &ARPCap{}
	}
	return &ARPCap{
		rate: cfg.MaxARPRate, lingers: cfg.Consul.SessionTTL, counted: map[string]time.Time{},
		budgets: map[announcer.Family]*announcer.Budget{announcer.IPv4: new(announcer.Budget), announcer.IPv6: new(announcer.Budget)},
	}
}

// Budget returns the budget that all wires of a family share, or nil if there is no limit.
func (c *ARPCap) Budget(f announcer.Family) *announcer.Budget { return c.budgets[f] }

// Due fires when Follow has to be called although the keys are unchanged.
func (c *ARPCap) Due() <-chan time.Time { return c.due }

// Follow derives the share of a node from the keys, which may be nil.
func (c *ARPCap) Follow(keys *kv.State, node string, log hclog.Logger) {
	if c.rate == 0 || keys == nil {
		return
	}
	hosts, holders := senders(keys)
	hosts = c.count(hosts, time.Now())
	share := announcer.ShareOf(c.rate, placeOf(node, hosts), placeOf(node, holders))
	for _, b := range c.budgets {
		b.SetShare(share)
	}
	if share.Rotates() && !c.rotates {
		log.Warn("max_arp_rate is too low for all hosts to probe at once, they probe in rotation", "max_arp_rate", c.rate, "hosts", len(hosts))
	}
	c.rotates = share.Rotates()
}

// count returns the present hosts and those that have left lately, in order. All members see a host leave at the same
// commit, so they stop counting it together.
func (c *ARPCap) count(present []string, now time.Time) []string {
	for node, until := range c.counted {
		if until.IsZero() {
			c.counted[node] = now.Add(c.lingers)
		}
	}
	for _, node := range present {
		c.counted[node] = time.Time{}
	}
	var next time.Time
	c.due = nil
	for node, until := range c.counted {
		switch {
		case until.IsZero():
		case !until.After(now):
			delete(c.counted, node)
		case next.IsZero() || until.Before(next):
			next = until
			c.due = time.After(until.Sub(now))
		}
	}
	return slices.Sorted(maps.Keys(c.counted))
}

// senders returns the nodes that may send frames, and those of them that hold locks. An owner that has left the
// members counts, because it is giving its locks away.
func senders(keys *kv.State) (hosts, holders []string) {
	holding := map[string]bool{}
	for _, l := range keys.Locks {
		if l.Session != "" && l.Record.Session == l.Session && !l.Record.Unbound {
			holding[l.Record.Node] = true
		}
	}
	holders = slices.Sorted(maps.Keys(holding))
	hosts = slices.Concat(holders, peer.SharingARPRate(keys))
	slices.Sort(hosts)
	return slices.Compact(hosts), holders
}

func placeOf(node string, nodes []string) announcer.Place {
	return announcer.Place{Index: slices.Index(nodes, node), Of: len(nodes)}
}
