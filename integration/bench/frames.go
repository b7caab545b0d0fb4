package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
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

// framesRow is a row of the table of frames: a rate in the runs of some scenarios.
type framesRow struct {
	name string
	of   []scenario
	rate func(*frameRates) int
}

// framesTable returns the table of the frames a second.
func (w worldResults) framesTable() string {
	singles := slices.DeleteFunc(scenarios(w.world), func(sc scenario) bool { return !single(sc) })
	alone := slices.DeleteFunc(slices.Clone(singles), func(sc scenario) bool { return sc.group })
	rows := []framesRow{
		{"start", alone, func(r *frameRates) int { return r.start }},
		{"idle", alone, func(r *frameRates) int { return r.idle }},
		{"idle, pings", alone, func(r *frameRates) int { return r.idlePings }},
	}
	for _, sc := range singles {
		rows = append(rows, framesRow{sc.name, []scenario{sc}, func(r *frameRates) int { return r.failure }})
	}
	columns := slices.DeleteFunc(peers(), func(p peer) bool { return w.framesCell(p, rows[0]) == notApplicable })
	if len(columns) == 0 {
		return ""
	}
	var b strings.Builder
	b.WriteString("| |")
	for _, p := range columns {
		fmt.Fprintf(&b, " %s |", p.name())
	}
	b.WriteString("\n|" + strings.Repeat(" --- |", 1+len(columns)) + "\n")
	for _, row := range rows {
		var cells []string
		for _, p := range columns {
			cells = append(cells, w.framesCell(p, row))
		}
		if slices.ContainsFunc(cells, func(cell string) bool { return cell != notApplicable }) {
			fmt.Fprintf(&b, "| %s | %s |\n", row.name, strings.Join(cells, " | "))
		}
	}
	return b.String()
}

// framesCell returns the highest rate of a row in all runs of a peer.
func (w worldResults) framesCell(p peer, row framesRow) string {
	var rates []int
	for _, sc := range row.of {
		for _, r := range w.of(p, sc.name) {
			if r.frames != nil {
				rates = append(rates, row.rate(r.frames))
			}
		}
	}
	if len(rates) == 0 {
		return notApplicable
	}
	return strconv.Itoa(slices.Max(rates))
}
