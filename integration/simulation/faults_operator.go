package simulation

import (
	"time"

	"github.com/consul-vip/consul-vip/internal/testkit/availability"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// operatorFaults are what operators and their services do.
var operatorFaults = []kind{
	{name: "move", weight: 6, shortest: 100 * ms, longest: 10 * sec, begin: move, cause: availability.Handover, address: true, followed: true},
	{name: "move without a pin", weight: 4, shortest: 1 * sec, longest: 5 * sec, begin: moveWithoutPin, cause: availability.Handover, address: true},
	{name: "release and hold", weight: 3, shortest: 100 * ms, longest: 10 * sec, begin: releaseAndHold, cause: availability.Handover, address: true, followed: true},
	{name: "release", weight: 4, shortest: 1 * sec, longest: 5 * sec, begin: release, cause: availability.Handover, address: true},
	{name: "drain", weight: 5, shortest: 100 * ms, longest: 15 * sec, begin: drain, aims: (*cluster).at, cause: availability.Handover, sparesOwners: true, followed: true},
	{name: "drain all", weight: 1, shortest: 100 * ms, longest: 8 * sec, begin: drainAll, cause: availability.Handover, sparesOwners: true, followed: true},
	{name: "priority step", weight: 3, shortest: 500 * ms, longest: 10 * sec, begin: priorityStep, cause: availability.Handover, followed: true},
}

// written writes a key of an operator and returns what deletes it.
func (c *cluster) written(key, value string) func() {
	_ = c.consul.Put(key, value)
	return func() {
		for c.consul.Get(key) != nil {
			_ = c.consul.Delete(key)
			time.Sleep(100 * ms)
		}
	}
}

func move(c *cluster, f fault) func() {
	return c.written(c.keys.Pin(c.addrs[f.addr].String()), c.at(f).name)
}

func moveWithoutPin(c *cluster, f fault) func() {
	pair := c.consul.Get(c.lockKey(f))
	if pair == nil {
		return nil
	}
	return c.written(c.keys.Release(c.addrs[f.addr].String()), kv.RequestTo(kv.ParseRecord(pair.Value).Node, c.at(f).name))
}

func releaseAndHold(c *cluster, f fault) func() {
	return c.written(c.keys.Pin(c.addrs[f.addr].String()), kv.Nobody)
}

func release(c *cluster, f fault) func() {
	pair := c.consul.Get(c.lockKey(f))
	if pair == nil {
		return nil
	}
	return c.written(c.keys.Release(c.addrs[f.addr].String()), kv.ParseRecord(pair.Value).Node)
}

func drain(c *cluster, f fault) func() { return c.written(c.keys.Drain(c.at(f).name), "") }

func drainAll(c *cluster, f fault) func() {
	var undo []func()
	for _, h := range c.hosts {
		c.judge.again(f, h)
		undo = append(undo, c.written(c.keys.Drain(h.name), ""))
	}
	return func() {
		for _, f := range undo {
			f()
		}
	}
}

func priorityStep(c *cluster, f fault) func() {
	c.mu.Lock()
	p := c.at(f).process
	c.mu.Unlock()
	if p == nil {
		return nil
	}
	step := int(f.draw%3) - 1
	p.prioritize(step)
	return func() { p.prioritize(-step) }
}

// prioritize sends SIGUSR1 or SIGUSR2.
func (p *process) prioritize(step int) {
	send(p, p.priority, step)
	p.host.cluster.mu.Lock()
	defer p.host.cluster.mu.Unlock()
	p.offset += step
}
