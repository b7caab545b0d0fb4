package simulation

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/config"
)

// drawCap draws max_arp_rate. Most clusters have none.
func drawCap(seed uint64) int {
	return pick(rand.New(rand.NewPCG(seed, 36)), 0, 0, 0, 0, 0, 0, 0, 0, 0, config.MinARPRate, config.MinARPRate, 40)
}

// ports counts the ARP and ND frames of each station, as ARP inspection does. The network's mutex guards it.
type ports struct {
	limit  int // 0: none
	second map[portFamily][]time.Duration

	askedByOthers time.Duration // until then
}

type portFamily struct {
	station mac
	family  announcer.Family
}

// inspect checks that no host and no gateway exceeds the limit. Answers do not count while the members are not alone
// in causing them: another station asks, or the switch delays or duplicates requests.
func (n *network) inspect(f *frame) {
	p, now, port := &n.ports, n.log.elapsed(), portFamily{f.from, f.family}
	if p.limit == 0 || f.isPing() {
		return
	}
	if n.isOutsider(f.from) {
		p.askedByOthers = now + 2*maxLatency
		return
	}
	if f.operation == opReply && (now < p.askedByOthers || n.answersOutsiderLate(f) || n.segment.delay > 0 || n.segment.duplicate > 0) {
		return
	}
	second := slices.DeleteFunc(p.second[port], func(at time.Duration) bool { return now-at >= time.Second })
	p.second[port] = append(second, now)
	if len(second) == p.limit {
		n.client.violated("the port of %s has sent more than %d frames of %s in a second", f.from, p.limit, f.family)
	}
}

// isOutsider reports whether a station is neither a host nor the gateway.
func (n *network) isOutsider(station mac) bool {
	isGateway := n.gateway != nil && station == n.gateway.mac
	return !isGateway && !slices.ContainsFunc(n.kernels, func(k *kernel) bool { return k.mac == station })
}

// answersOutsiderLate reports whether a reply may answer an outsider's request that has waited at a slow port.
func (n *network) answersOutsiderLate(f *frame) bool {
	if !f.to.isGroup() {
		return n.isOutsider(f.to)
	}
	port := n.segment.slow[f.from]
	return port != nil && n.log.elapsed() < n.ports.askedByOthers+port.in.wait
}

// capDelay is how much longer than otherwise all addresses may take to arrive because of max_arp_rate. One host may
// have to prove them all, twice, without a witness and at one round in each slot of its rotation. Each previous
// owner needs rounds of its own, and after a deleted key every member is one.
func (c *cluster) capDelay() time.Duration {
	if c.base.MaxARPRate == 0 {
		return 0
	}
	const rounds, slot = 2 * 16, 1400 * time.Millisecond
	c.ledger.mu.Lock()
	defer c.ledger.mu.Unlock()
	owners := max(1, c.ledger.mostBefore/2) // one that answers needs half the rounds
	addresses := len(c.base.VIPs) + len(c.nuisances.addresses(&c.base))
	return time.Duration(addresses*rounds*owners) * slot
}
