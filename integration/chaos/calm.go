package main

import (
	"fmt"
	"sync"
	"time"
)

// calmTime is how long nothing must have changed before no fault has an effect any more. It outlasts an agent's pause of
// 5 s before it repeats a request, a preemption after that, and each address that is still bound without its lock.
const calmTime = orphanLimit

// calm knows when the cluster has last been disturbed. It is safe for concurrent use.
type calm struct {
	mu      sync.Mutex // guards stirred
	stirred time.Time
}

// stir notes that a fault has ended, or that the members or the owners change.
func (c *calm) stir(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stirred = now
}

// check returns an error while anything that has happened may still have an effect.
func (c *calm) check(now time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if since := now.Sub(c.stirred); since < calmTime {
		return fmt.Errorf("the cluster was disturbed %v ago", since)
	}
	return nil
}
