package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

const (
	// packetsName is how -only names the measurement.
	packetsName = "packets"
	// packetBurst is how many packets go to one host at a time. They take less than half a
	// millisecond, so most bursts meet no interrupt.
	packetBurst = 50
	// packetRounds is how many bursts each host gets in one run, for each family.
	packetRounds = 600
	// socketRounds is after how many of them there are new sockets: where the kernel has put a
	// socket changes the time by up to a percent.
	socketRounds = 20
	// packetsTimeout is how long the whole measurement may take.
	packetsTimeout = 10 * time.Minute
)

// family is a column of the table.
type family string

const ipv4, ipv6 family = "IPv4", "IPv6"

var families = []family{ipv4, ipv6}

func (f family) name() string { return string(f) }

// addrOf returns a host's own address.
func (f family) addrOf(h *lab.Host) netip.Addr {
	if f == ipv6 {
		return h.Addr6
	}
	return h.Addr
}

// packetCase is a row of the table: what runs on the three hosts.
type packetCase struct{ peer scalePeer } // nil: nothing

func (c packetCase) String() string {
	if c.peer == nil {
		return "no agent"
	}
	return c.peer.name()
}

// packetPlan returns the cases, if the command line names the measurement.
func (o options) packetPlan() []packetCase {
	if !o.wants(hostSection) || !o.selects(standard, packetsName) {
		return nil
	}
	return []packetCase{{standard}, {}}
}

// packetRun is one run for one family.
type packetRun struct {
	reference time.Duration // of a packet to the host without an agent
	ratios    []float64     // of each other host's time to that
}

// newPacketRun takes the durations of the bursts, by round and by host. The reference is the first
// host. Bursts of one round meet the same state of the machine, and the median leaves out those
// that were interrupted.
func newPacketRun(rounds [][]time.Duration) packetRun {
	var reference []time.Duration
	ratios := make([][]float64, len(rounds[0])-1)
	for _, round := range rounds {
		reference = append(reference, round[0]/packetBurst)
		for i, took := range round[1:] {
			ratios[i] = append(ratios[i], float64(took)/float64(round[0]))
		}
	}
	run := packetRun{reference: median(reference)}
	for _, host := range ratios {
		run.ratios = append(run.ratios, median(host))
	}
	return run
}

// packetRuns are the runs of a case.
type packetRuns map[family][]packetRun

// packetCosts are all runs. The hosts differ a little by themselves, which the baselines show.
type packetCosts struct {
	cases     []packetCase
	baselines map[packetCase]packetRuns // just before the agents of the case started
	runs      map[packetCase]packetRuns
	failed    int // 1 if it could not be measured
}

// percent returns for each run how much longer than in the baseline a packet took, on the host that
// pays most over all runs. To choose it for each run would add the noise to the result.
func (c packetCosts) percent(pc packetCase, f family) (most []float64) {
	runs := c.runs[pc][f]
	if len(runs) == 0 {
		return nil
	}
	for host := range runs[0].ratios {
		var usual, costs []float64
		for _, run := range c.baselines[pc][f] {
			usual = append(usual, run.ratios[host])
		}
		for _, run := range runs {
			costs = append(costs, 100*(run.ratios[host]/median(usual)-1))
		}
		if most == nil || median(costs) > median(most) {
			most = costs
		}
	}
	return most
}

func (c packetCosts) cell(pc packetCase, f family) string {
	values := c.percent(pc, f)
	return counted(len(values), 0, func() string { return spread(values, figure{decimals: 1}.format) })
}

// microseconds returns the time of a packet to a host without an agent.
func (c packetCosts) microseconds(f family) float64 {
	var times []time.Duration
	for _, run := range c.runs[packetCase{}][f] {
		times = append(times, run.reference)
	}
	return float64(median(times)) / float64(time.Microsecond)
}

// part returns the part of the page.
func (c packetCosts) part() string {
	const title = "Cost for each received packet"
	switch {
	case c.failed > 0:
		return part(title, "", "The measurement failed.\n")
	case len(c.cases) == 0:
		return ""
	}
	text := fmt.Sprintf(packetsText, c.microseconds(ipv4), c.microseconds(ipv6))
	return part(title, text, grid(c.cases, families, c.cell))
}

const packetsText = `A small UDP packet takes %.1f µs to a host without an agent, or %.1f µs with IPv6. The table shows what an agent adds, in
percent. The last row is the error of the method.

`

// measurePackets measures all cases in one lab.
func (b *bench) measurePackets(ctx context.Context) packetCosts {
	c := packetCosts{cases: b.packetPlan(), baselines: make(map[packetCase]packetRuns), runs: make(map[packetCase]packetRuns)}
	if len(c.cases) == 0 {
		return c
	}
	ctx, cancel := context.WithTimeoutCause(ctx, packetsTimeout, errNotDone)
	defer cancel()
	err := b.inLab(ctx, lab.Clients.Cluster(), packetsName, func(l *benchLab) (err error) {
		for _, pc := range c.cases {
			c.baselines[pc], err = l.timePackets(ctx)
			if err != nil {
				return err
			}
			c.runs[pc], err = l.timePacketsBeside(ctx, pc)
			if err != nil {
				return err
			}
			b.logf("    %s, in percent: IPv4 %s, IPv6 %s", pc, c.cell(pc, ipv4), c.cell(pc, ipv6))
		}
		return nil
	})
	if err != nil {
		b.logf("    FAILED: %v", err)
		return packetCosts{failed: 1}
	}
	return c
}

// timePacketsBeside is timePackets while the agents of a case are at rest.
func (b *benchLab) timePacketsBeside(ctx context.Context, pc packetCase) (_ packetRuns, err error) {
	if pc.peer == nil {
		return b.timePackets(ctx)
	}
	addrs, began := []netip.Addr{addr4(0, 100), addr6(0, 100)}, time.Now()
	var processes []*lab.Process
	for rank, h := range b.Servers {
		c, failed := pc.peer.serve(b.bench, h, rank, addrs)
		if failed != nil {
			return nil, failed
		}
		d, failed := startDaemon(h, packetsName, c)
		if failed != nil {
			return nil, failed
		}
		defer func() { err = errors.Join(err, d.end()) }()
		processes = append(processes, d.Newest())
	}
	if _, err := awaitBound(ctx, began, addrs, processes...); err != nil {
		return nil, err
	}
	if err := lab.Sleep(ctx, calmTime); err != nil {
		return nil, err
	}
	runs, err := b.timePackets(ctx)
	if slices.ContainsFunc(processes, func(p *lab.Process) bool { return !p.Running() }) {
		err = errors.Join(err, errors.New("an agent has ended during the measurement"))
	}
	return runs, err
}

// timePackets does the runs of both families.
func (b *benchLab) timePackets(ctx context.Context) (packetRuns, error) {
	runs := make(packetRuns)
	for range b.n {
		for _, f := range families {
			var rounds [][]time.Duration
			for len(rounds) < packetRounds {
				more, err := b.timeBursts(f)
				err = errors.Join(err, context.Cause(ctx))
				if err != nil {
					return nil, err
				}
				rounds = append(rounds, more...)
			}
			runs[f] = append(runs[f], newPacketRun(rounds))
		}
	}
	return runs, nil
}

// timeBursts opens sockets, and returns the durations of bursts by round and by host. The first host never has an agent.
func (b *benchLab) timeBursts(f family) (rounds [][]time.Duration, err error) {
	var paths []*lab.Datagrams
	for _, h := range append([]*lab.Host{b.Observer}, b.Servers...) {
		d, failed := b.Client.NewDatagrams(h, f.addrOf(h))
		if failed != nil {
			return nil, failed
		}
		defer func() { err = errors.Join(err, d.Close()) }()
		if _, err := d.Burst(1); err != nil { // resolves the neighbor
			return nil, err
		}
		paths = append(paths, d)
	}
	for range socketRounds {
		round := make([]time.Duration, len(paths))
		for _, i := range rand.Perm(len(paths)) {
			round[i], err = paths[i].Burst(packetBurst)
			if err != nil {
				return nil, err
			}
		}
		rounds = append(rounds, round)
	}
	return rounds, nil
}
