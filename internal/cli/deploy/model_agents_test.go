package deploy

// The agents in the model of Nomad, and their keys in Consul.

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// The text of a job in the model is a list of words. These decide what its agents do, and any other is only a change.
// WORD@HOST concerns one host.
const (
	unfit    = "unfit"    // their check is another one, and fails once it has decided
	unready  = "unready"  // they cannot use Consul
	noBinary = "noBinary" // they cannot be started
	exits    = "exits"    // they exit at each start
	cutsOff  = "cutsOff"  // their hosts lose the network

	releasing = "releasing" // when_none_fit is "release"
	minutely  = "minutely"  // their check runs once a minute
	slow      = "slow"      // their check takes riseTime to rise
	hooked    = "hooked"    // they have a hook whose program is on no host
	upgraded  = "upgraded"  // a later release has printed the job
)

const (
	exitEvery = 1300 * time.Millisecond
	riseTime  = 20 * time.Second
)

// configText returns the configuration of a job.
func configText(text string) string {
	with := func(word, lines string) string {
		return pick(slices.Contains(strings.Fields(text), word), lines+"\n", "")
	}
	return "check \"web\" {\ntcp = \"127.0.0.1:80\"\n" + with(unfit, "timeout = \"899ms\"") +
		with(minutely, "interval = \"1m\"\nrise = 1\nfall = 2") + with(slow, "interval = \"5s\"\nrise = 5") + "}\n" +
		fmt.Sprintf("vip %q {\nrequire = [\"web\"]\n%s}\n", address, with(releasing, `when_none_fit = "release"`)) +
		with(hooked, "hook \"promote\" {\non = [\"acquired\"]\ncommand = [\"/opt/promote\"]\n}")
}

// releaseOf returns the version that has printed a job.
func releaseOf(text string) string { return pick(strings.Contains(text, upgraded), "2.0.0", "1.0.0") }

// site is the state of the hosts apart from Nomad.
type site struct {
	decides     time.Duration // for how long a new agent shows the result that it has inherited
	primary     string        // if set, the check fails on all other hosts
	installed   string        // the version of the hosts' binary, if it has been replaced
	uninstalled string        // a host whose binary has been deleted
	oldExits    uint64        // of each running agent

	holder, lastHolder string
	unserved           time.Duration // for how long the address has had no fit owner
}

func (m *model) makePrimary(host string) {
	m.locked(func() { m.primary = host })
	time.Sleep(time.Second)
	m.locked(func() { m.unserved = 0 })
}

// agentOn returns the allocation whose agent has written a host's member key, or nil. The key outlasts a restart.
func (m *model) agentOn(host string) *allocation {
	a := m.on(host)
	if a != nil && a.age() <= startTime {
		a = a.previous
	}
	if a == nil || !a.runs() || a.has(unready) {
		return nil
	}
	return a
}

func (m *model) isFit(a *allocation) bool {
	switch {
	case a == nil, m.primary != "" && m.primary != a.NodeID:
		return false
	case a.has(unfit):
		return a.age() <= startTime+m.decides
	}
	return !a.has(slow) || a.previous == nil || !a.previous.has(unfit) || a.age() > riseTime
}

// elect gives the lock to the first fit host, unless its holder is fit.
func (m *model) elect() {
	for _, host := range slices.Concat([]string{m.holder}, hosts) {
		if m.isFit(m.agentOn(host)) {
			m.holder = host
			m.lastHolder = host
			return
		}
	}
	m.unserved += 100 * time.Millisecond
	if a := m.agentOn(m.holder); a == nil || a.has(releasing) {
		m.holder = ""
	}
}

// Keys implements [Cluster].
func (m *model) Keys(context.Context) (*kv.State, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	const lock = "p/" + address + "/.lock"
	keys := map[string][2]string{lock: {fmt.Sprintf(`{"state":"released","node":%q}`, m.lastHolder), ""}}
	for _, host := range hosts {
		a := m.agentOn(host)
		if a == nil {
			continue
		}
		member := kv.Member{Node: host, Session: "s" + a.ID, Version: a.binary, VIPs: map[string]kv.Rank{address: {Priority: 100}}, Unfit: map[string][]string{}}
		if !m.isFit(a) {
			member.MarkUnfit(address, "check web: status 500")
		}
		if a.has(hooked) {
			member.BrokenHooks = map[string]string{"promote": "no such file"}
		}
		if host == m.holder {
			keys[lock] = [2]string{fmt.Sprintf(`{"state":"held","node":%q,"session":%q}`, host, member.Session), member.Session}
		}
		keys["p/.members/"+host] = [2]string{string(member.Encode()), member.Session}
	}
	return fixture.KeysWith(keys), nil
}

// HealthyInstances implements [Cluster].
func (m *model) HealthyInstances(_ context.Context, service string) ([]consul.CatalogInstance, error) {
	return nil, fmt.Errorf("the model has no service %s", service)
}

// DeleteLock implements [Cluster].
func (m *model) DeleteLock(_ context.Context, name string, _ uint64) error {
	return fmt.Errorf("the model cannot do without %s", name)
}
