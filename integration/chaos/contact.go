package main

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// contact follows whether the Consul agent of a host is of use. It is safe for concurrent use.
type contact struct {
	mu       sync.Mutex // guards all following fields
	unproved time.Time  // when the first request since the last good answer was sent; zero: none was
	failed   bool       // the last request
	gossip   uint64     // the index at which Serf last changed its verdict on the host
	changed  bool       // gossip, since the last call of sight
}

// follow asks the agent until ctx ends.
func (c *contact) follow(ctx context.Context, a *lab.ConsulAgent) {
	for lab.Sleep(ctx, consulInterval) == nil {
		c.sent(time.Now())
		request, cancel := context.WithTimeout(ctx, requestTimeout)
		c.answered(a.Alive(request))
		cancel()
	}
}

// watchGossip notes each verdict of Serf on the agent's node at once, until ctx ends. A host that returns from a cut-off
// can get a healthy one declared failed for a few milliseconds, and the addresses move before follow asks again.
func (c *contact) watchGossip(ctx context.Context, a *lab.ConsulAgent) {
	for index := uint64(0); ctx.Err() == nil; {
		checks, meta, err := a.API.Health().Node(a.Host.Name, (&api.QueryOptions{WaitIndex: index, WaitTime: time.Second}).WithContext(ctx))
		if err != nil {
			index = 0
			_ = lab.Sleep(ctx, consulInterval) // the loop ends with ctx
			continue
		}
		index = meta.LastIndex
		if lab.SerfCheck(checks) != nil {
			c.heard(lab.SerfCheck(checks).ModifyIndex)
		}
	}
}

func (c *contact) sent(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.unproved.IsZero() {
		c.unproved = now
	}
}

func (c *contact) answered(gossip uint64, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failed = err != nil
	if !c.failed {
		c.unproved = time.Time{}
		c.note(gossip)
	}
}

func (c *contact) heard(gossip uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.note(gossip)
}

// note notes the index of a verdict. c.mu must be locked.
func (c *contact) note(gossip uint64) {
	c.changed = c.changed || c.gossip != 0 && gossip > c.gossip
	c.gossip = max(c.gossip, gossip)
}

// hasNews reports whether Serf has changed its verdict since the last sight.
func (c *contact) hasNews() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.changed
}

// sight reports whether the host has Consul, and whether it may have lost its session for the lack of it:
// its check may have expired, or Serf has declared it failed between two requests.
func (c *contact) sight(now time.Time) (consul, outage bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var waited time.Duration
	if !c.unproved.IsZero() {
		waited = now.Sub(c.unproved)
	}
	outage, c.changed = c.changed || waited >= checkTTL-checkRefresh-consulInterval, false
	return !c.failed && waited <= consulLate, outage
}
