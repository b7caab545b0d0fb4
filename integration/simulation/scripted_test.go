package simulation

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
)

// shippedConfig has one address, and the times that an operator gets without setting any.
func shippedConfig() config.Config { return plainConfig(1) }

// tolerated is the pause that the default host check bears. Each takeover from a dead host waits that long.
const tolerated = config.DefaultHostCheckPause

// shippedFailover is shippedConfig with on_outage = "failover".
func shippedFailover() config.Config {
	cfg := shippedConfig()
	cfg.VIPs[0].OnOutage = config.OutageFailover
	return cfg
}

// A script is a sequence of faults with expectations of its own, which are tighter than the judges'.
type script struct {
	*cluster
	t    *testing.T
	addr netip.Addr // the first
}

// inVariants runs a test several times, each in a bubble and with another seed for Consul's timing.
func inVariants(t *testing.T, n int, test func(t *testing.T, seed uint64)) {
	needsOverlay(t)
	for seed := range uint64(n) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(t, seed) }) })
	}
}

// newScript has a cluster with a gateway and without firewalls, which loses no frames.
func newScript(t *testing.T, seed uint64, cfg config.Config, hosts int) script {
	c := newClusterOf(seed, rand.New(rand.NewPCG(seed, 0)), cfg, hosts).withGateway()
	c.theme, c.net.segment.noise = anyFaults, 0
	for _, h := range c.hosts {
		h.original, h.config = &c.base, &c.base
	}
	for _, s := range c.net.segment.stations {
		c.net.setFirewall(s.address(), nil)
	}
	return script{c, t, cfg.VIPs[0].Addr()}
}

// perform starts the cluster, and calls faults when it has settled. That must undo its faults, and must not end the test.
// No process may exit by itself, except with one of some codes.
func (s script) perform(faults func(), exits ...int) {
	require.Empty(s.t, s.attempt(faults, exits...))
}

// attempt is perform, but returns the violations.
func (s script) attempt(faults func(), exits ...int) string {
	k := kind{name: "script", machine: true, late: true, blocks: true, exits: exits, begin: func(*cluster, fault) func() {
		time.Sleep(5 * sec)
		faults()
		return nil
	}}
	s.run([][]fault{{{number: 1, kind: &k}}})
	if *out != "" {
		s.t.Log("log:", s.write(s.t, 0))
	}
	return s.failures.String()
}

func (s script) owner() *host { return s.ownerOf(s.addr) }

// outageModes has one mode for each variant of a test.
var outageModes = []config.OnOutage{config.OutageRelease, config.OutageKeep, config.OutageFailover}

// watchMoves returns a function that tells how often the address has moved from now on.
func (s script) watchMoves() func() int {
	before := s.moves()[s.addr]
	return func() int { return s.moves()[s.addr] - before }
}

// ownerHoldsLock reports whether Consul shows the lock with the host that answers for the address.
func (s script) ownerHoldsLock() bool {
	l, owner := s.ledger.lock(s.keys.Lock(s.addr.String())), s.owner()
	return owner != nil && l.Session != "" && l.Record.Node == owner.name
}

func (s script) on(h *host) fault { return fault{host: slices.Index(s.hosts, h), draw: 1} }
