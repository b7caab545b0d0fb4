package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// readInterval is the time between two reads of the logs. They are megabytes: to read them
// often would take the CPU from the instances.
const readInterval = 500 * time.Millisecond

// awaitBound waits until instances of consul-vip have bound each of the addresses since a moment,
// and returns when they logged the last one.
func awaitBound(ctx context.Context, since time.Time, addrs []netip.Addr, by ...*lab.Process) (time.Time, error) {
	b := newBindings(since, addrs)
	read := make([]int, len(by)) // bytes of each log
	for len(b.missing) > 0 {
		if err := lab.Sleep(ctx, readInterval); err != nil {
			return time.Time{}, fmt.Errorf("%d of %d addresses are not bound: %w", len(b.missing), len(addrs), err)
		}
		for i, p := range by {
			if !p.Running() {
				return time.Time{}, fmt.Errorf("consul-vip on %s has ended", p.Host.Name)
			}
			read[i] += b.read(p.String()[read[i]:])
		}
	}
	return b.last, nil
}

// bindings finds in logs when addresses were first bound after a moment.
type bindings struct {
	since, last time.Time
	missing     map[string]bool
}

func newBindings(since time.Time, addrs []netip.Addr) *bindings {
	b := &bindings{since: since, missing: make(map[string]bool)}
	for _, addr := range addrs {
		b.missing[addr.String()] = true
	}
	return b
}

// read reads the complete lines of a part of a log, and returns their length.
func (b *bindings) read(log string) int {
	log = log[:strings.LastIndexByte(log, '\n')+1]
	for line := range strings.Lines(log) {
		var e lab.Entry
		if !strings.Contains(line, `"reason":"address bound"`) || json.Unmarshal([]byte(line), &e) != nil {
			continue
		}
		if at := e.Time(); at.After(b.since) && b.missing[e.Get("vip")] {
			delete(b.missing, e.Get("vip"))
			if at.After(b.last) {
				b.last = at
			}
		}
	}
	return len(log)
}
