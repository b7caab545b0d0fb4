package main

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// startTime is the part of settleTime that counts as the start.
const startTime = 1500 * time.Millisecond

// frameRates are the most ARP or ND frames that any port has sent in one second of each phase of a trial.
type frameRates struct {
	start, idle, failure int
	idlePings            int
}

// frameCount measures the frameRates of a trial.
type frameCount struct {
	meter  *lab.Meter
	kind   lab.FrameKind
	shared bool // several entries use the ports
	rates  frameRates
}

// countFrames starts to count. The caller must stop the meter.
func (t *trial) countFrames() (*frameCount, error) {
	meter, err := t.NewMeter(0)
	return &frameCount{meter: meter, kind: lab.DiscoveryOf(t.entries[0].addr), shared: len(t.entries) > 1}, err
}

// settle waits for settleTime, and ends the phases before the failure.
func (c *frameCount) settle(ctx context.Context) error {
	if err := lab.Sleep(ctx, startTime); err != nil {
		return err
	}
	c.rates.start, _ = c.meter.Busiest(c.kind)
	c.meter.Reset()
	err := lab.Sleep(ctx, settleTime-startTime)
	c.rates.idle, _ = c.meter.Busiest(c.kind)
	c.rates.idlePings, _ = c.meter.Busiest(lab.PingFrames)
	c.meter.Reset()
	return err
}

// result returns the rates until now, or nil if they are not those of one peer.
func (c *frameCount) result() *frameRates {
	if c.shared {
		return nil
	}
	rates := c.rates
	rates.failure, _ = c.meter.Busiest(c.kind)
	return &rates
}

// phase is a column of the table of frames.
type phase struct {
	title string
	rate  func(*frameRates) int
}

func (p phase) name() string { return p.title }

var phases = []phase{
	{"start", func(r *frameRates) int { return r.start }},
	{"at rest", func(r *frameRates) int { return r.idle }},
	{"worst failure", func(r *frameRates) int { return r.failure }},
	{"pings at rest", func(r *frameRates) int { return r.idlePings }},
}

// framesRow is a row of that table.
type framesRow struct{ peer }

func (r framesRow) String() string { return r.name() }

// framesTable returns the table of the frames a second.
func (rs results) framesTable() string {
	return grid([]framesRow{{standard}, {failingOver}, {quickCheck}, {fastestVRRP}}, phases, rs.framesCell)
}

// framesCell returns the highest rate of a phase in all runs of a peer with one address.
func (rs results) framesCell(row framesRow, p phase) string {
	var rates []int
	for _, sc := range scenarios {
		for _, r := range rs.of(row.peer, sc.name) {
			if r.frames != nil && !sc.group && !sc.many {
				rates = append(rates, p.rate(r.frames))
			}
		}
	}
	if len(rates) == 0 {
		return notMeasured
	}
	return strconv.Itoa(slices.Max(rates))
}
