package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// fleetIdle is how long the traffic at rest is counted. Each agent reads all keys at least once in that time.
const fleetIdle = 30 * time.Second

var (
	fleetSizes = []int{3, 30}
	fleetPeers = []peer{standard, failingOver, defaultVRRP}

	consulBytes = figure{"Consul's traffic at rest, kB/s", 0}
	idleFrames  = figure{"frames a second at rest", 0}
	lossFrames  = figure{"power loss: ARP frames a second", 0}
	lossGap     = figure{"power loss: time without an answer, ms", 0}
)

// fleet is a peer that runs on a number of hosts, with one address.
type fleet struct {
	peer  peer
	hosts int
}

// title is how -only names the fleet, after the peer.
func (f fleet) title() string  { return fmt.Sprintf("%d hosts", f.hosts) }
func (f fleet) String() string { return f.peer.name() + ", " + f.title() }

// fleetPlan returns the fleets that the command line names.
func (o options) fleetPlan() (plan []fleet) {
	for _, p := range fleetPeers {
		for _, hosts := range fleetSizes {
			if f := (fleet{p, hosts}); o.wants(fleetSection) && o.selects(p, f.title()) {
				plan = append(plan, f)
			}
		}
	}
	return plan
}

// fleetResults are the figures of all fleets.
type fleetResults struct {
	planned  []fleet
	measured map[fleet]figures
}

func (rs fleetResults) failed() int { return len(rs.planned) - len(rs.measured) }

// measureFleets measures each fleet once, in a lab of its own.
func (b *bench) measureFleets(ctx context.Context) fleetResults {
	all := fleetResults{b.fleetPlan(), make(map[fleet]figures)}
	for _, f := range all.planned {
		found := make(figures)
		sc := scenario{name: f.title(), hosts: f.hosts, watch: shortWatch, hostGone: true}
		sc.cause = func(ctx context.Context, t *trial) (undo, error) {
			if err := t.countAtRest(ctx, found); err != nil {
				return nil, err
			}
			return killHost(ctx, t)
		}
		b.runItem(ctx, item{sc, [][]peer{{f.peer}}}, func(k key, r result) {
			b.logf("    %s: %s", k, r)
			if r.err == nil && !r.open && r.double == 0 {
				found[lossFrames], found[lossGap] = float64(r.frames.failure), 1000*r.gap.Seconds()
				all.measured[f] = found
			}
		})
	}
	return all
}

// countAtRest adds the traffic of all hosts together to the figures.
func (t *trial) countAtRest(ctx context.Context, found figures) error {
	meter, err := t.NewMeter(0)
	if err != nil {
		return err
	}
	defer meter.Stop()
	before, err := t.receivedFromConsul()
	if err != nil {
		return err
	}
	if err := lab.Sleep(ctx, fleetIdle); err != nil {
		return err
	}
	after, err := t.receivedFromConsul()
	if err != nil {
		return err
	}
	frames := 0
	for _, h := range t.hosts {
		frames += meter.Total(h, lab.ARPFrames) + meter.Total(h, lab.PingFrames)
	}
	found[consulBytes] = (after - before) / 1000 / fleetIdle.Seconds()
	found[idleFrames] = float64(frames) / fleetIdle.Seconds()
	return t.checkRole()
}

// receivedFromConsul returns the bytes that all hosts have received on Consul's network.
func (t *trial) receivedFromConsul() (sum float64, err error) {
	for _, h := range t.hosts {
		table, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/dev", t.Cluster.Of(h).PID()))
		if err != nil {
			return 0, err
		}
		_, row, _ := strings.Cut(string(table), h.ConsulInterface+":")
		var received float64
		if _, err := fmt.Sscan(row, &received); err != nil {
			return 0, fmt.Errorf("counters of %s on %s: %w", h.ConsulInterface, h.Name, err)
		}
		sum += received
	}
	return sum, nil
}

// section returns the section of the page.
func (rs fleetResults) section() string {
	table := grid(rs.planned, []figure{consulBytes, idleFrames, lossFrames, lossGap}, func(row fleet, f figure) string {
		if found, ok := rs.measured[row]; ok {
			return f.format(found[f])
		}
		return "failed"
	})
	return below(fleetSection.heading()+fleetText, table)
}

const fleetText = `
Each row is one run with one address. The figures at rest are sums over all hosts, without keepalived's adverts. The
frames of a power loss are those of the busiest port.

`
