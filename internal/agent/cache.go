package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/saved"
	"github.com/consul-vip/consul-vip/internal/lib/clock"
	"github.com/consul-vip/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// restoreAfter is how long a new process waits for Consul before it turns to the saved state. It waits less if that would
// take more than half of the lifetime that an address of the previous process has left.
const restoreAfter = time.Second

var errNoDataDir = errors.New("data_dir is not set")

// cachedMember is a member that knows what the previous process has saved, until Consul answers. Package lease never sees that,
// so no lock depends on it. It is safe for concurrent use.
type cachedMember struct {
	member
	disk     saved.Disk   // may be nil
	saver    *saved.Saver // nil if there is no disk
	read     chan loadResult
	restored atomic.Pointer[saved.State]
}

// loadResult is the saved state, or why there is none.
type loadResult struct {
	state *saved.State
	err   error
}

// State returns the latest keys, which may be the saved ones.
func (m *cachedMember) State() (*kv.State, <-chan struct{}) {
	keys, changed := m.member.State()
	if s := m.restored.Load(); keys == nil && s != nil {
		keys = s.Keys
	}
	return keys, changed
}

// awaitConsul waits until Consul has sent both the keys and this host's name, and returns the keys, which are never the saved ones.
// It returns nil if ctx ends first. If the keys come before the name, the wait ends at Consul's next answer to the watch.
func (m *cachedMember) awaitConsul(ctx context.Context) *kv.State {
	for {
		keys, changed := m.member.State()
		if keys != nil && m.member.Node() != "" {
			return keys
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// Node returns this instance's name, which may be the saved one.
func (m *cachedMember) Node() string {
	if s := m.restored.Load(); s != nil {
		return cmp.Or(m.member.Node(), s.Node)
	}
	return m.member.Node()
}

// announceRestart notes in the file that the process ends for a planned restart.
func (m *cachedMember) announceRestart(ctx context.Context, left []netip.Addr) error {
	if m.saver == nil {
		return errNoDataDir
	}
	return m.saver.AnnounceRestart(ctx, left)
}

// previous returns what the previous process has saved, or an empty state unless the file is read within a time.
func (m *cachedMember) previous(ctx context.Context, within time.Duration) *saved.State {
	if m.saver == nil {
		return &saved.State{}
	}
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	s, err := m.saver.Previous(ctx)
	if err != nil {
		return &saved.State{}
	}
	return s
}

// keepsAny reports whether any address is to outlast an outage. Otherwise the state is saved only for a restart.
func keepsAny(cfg *config.Config) bool {
	return slices.ContainsFunc(cfg.VIPs, func(v config.VIP) bool { return v.OnOutage.Keeps() }) ||
		slices.ContainsFunc(cfg.Pools, func(p config.Pool) bool { return p.Template.OnOutage.Keeps() })
}

// startSaver starts the saver. If the configuration needs the saved state, the loop receives it after restoreAfter.
func (a *agent) startSaver(cfg *config.Config) {
	m := a.cache
	if m.saver != nil {
		at := saved.Start{Prefix: cfg.Consul.Prefix, Uptime: m.Now(), Leftovers: len(a.adoption.leftovers) > 0}
		a.background.run(func(ctx context.Context) { m.saver.Run(ctx, at) })
	}
	if !keepsAny(cfg) {
		return
	}
	wait := restoreAfter
	for _, l := range a.adoption.leftovers {
		if left := l.Until() - m.Now(); left > 0 {
			wait = min(wait, left/2)
		}
	}
	a.background.run(func(ctx context.Context) {
		r := loadResult{err: errNoDataDir}
		if clock.Sleep(ctx, wait) && m.saver != nil {
			r.state, r.err = m.saver.Previous(ctx)
		}
		m.read <- r
	})
}

// restore turns to the saved state, unless Consul has answered.
func (a *agent) restore(r loadResult) {
	if keys, _ := a.cache.State(); keys != nil {
		return
	}
	if r.err == nil {
		r.err = a.checkOwn(r.state)
	}
	if r.err != nil {
		a.log.Warn("no saved state to start from, waiting for Consul", "reason", r.err)
		return
	}
	a.log.Warn("starting from the saved state, because Consul does not answer", "age", r.state.Age().Round(time.Second).String())
	a.env.Failover.Recall(r.state.Keys)
	a.cache.restored.Store(r.state)
	a.checks.Restore(r.state.Checks)
	a.onServiceStates()
	a.restoreLeftovers(r.state, a.cache.disk.Boot())
	if len(a.cfg.Pools) > 0 {
		a.pools.restore(r.state.Instances, a.background)
		a.onPolled()
		a.finishAdoption(true)
	}
	a.updateLocks()
}

// checkOwn returns an error if a saved state is another host's, as in the copy of a virtual machine.
func (a *agent) checkOwn(s *saved.State) error {
	if node := a.member.Node(); node != "" && node != s.Node {
		return fmt.Errorf("it is of the node %q", s.Node)
	}
	own := func(mac net.HardwareAddr) bool {
		own, _ := a.machine.Host.Own(mac) // without the kernel's answer it is not known to be
		return own
	}
	if !slices.ContainsFunc(peer.MACsOf(s.Keys, s.Node), own) {
		return errors.New("it is of a machine with other MACs")
	}
	return nil
}

// save passes what this process knows to the saver, once the keys describe this host.
func (a *agent) save() {
	keys, _ := a.member.State()
	if a.cache.saver == nil || keys == nil || (!keepsAny(a.cfg) && a.restarting == nil) {
		return
	}
	node := a.member.Node()
	_, member := keys.Members[node]
	_, former := keys.Former[node]
	if member || former {
		poll, _ := a.pools.poll.Get()
		checks, definitions := a.checks.Results()
		a.cache.saver.Set(saved.Knowledge{Node: node, Keys: keys, Checks: checks, Definitions: definitions, Instances: poll.Instances})
	}
}
