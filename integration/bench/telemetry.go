package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

const (
	// telemetryKey is how -only names the measurement.
	telemetryKey = "consul-vip/telemetry"
	// telemetryVIPs is the number of addresses, all on one host.
	telemetryVIPs = 1000
	// telemetryRuns is how often each of both is measured, in turn.
	telemetryRuns = 3

	// collectedIn is how long the addresses are up before the measurement: Go's collector has run
	// at rest then, as it does every two minutes, and the garbage of the start is gone.
	collectedIn = 150 * time.Second
	// scrapesInARow are read, one every scrapeInterval, with as long a time without one in between.
	scrapesInARow  = 8
	scrapeInterval = 5 * time.Second

	telemetryAddress = "127.0.0.1:9555"
)

// telemetryCosts are what an instance with many addresses costs, by run.
type telemetryCosts struct {
	memory, listening []float64 // resident megabytes without and with a listener that was scraped
	idle, scraped     []float64 // percent of a core, with a listener, in turn
	scrapes           []time.Duration
}

// measureTelemetry measures what the listener and its scrapes cost.
func (b *benchLab) measureTelemetry(ctx context.Context) (c telemetryCosts, err error) {
	for run := range telemetryRuns {
		b.logf("telemetry, %d of %d", run+1, telemetryRuns)
		for _, listens := range []bool{false, true} {
			if err := b.telemetryRun(ctx, listens, &c); err != nil {
				return c, fmt.Errorf("telemetry: %w", err)
			}
		}
		b.logf("    %+v", c)
	}
	return c, nil
}

// telemetryRun measures one instance that owns all addresses.
func (b *benchLab) telemetryRun(ctx context.Context, listens bool, c *telemetryCosts) error {
	h := b.Servers[0]
	p, err := b.StartAgent(h, "telemetry.hcl", telemetryHCL(listens))
	if err != nil {
		return err
	}
	defer func() {
		_ = p.Signal(syscall.SIGTERM)
		_, _ = p.Wait(ctx)
	}()
	if err := lab.Await(ctx, func() error { return allActive(p, telemetryVIPs) }); err != nil {
		return err
	}
	if err := lab.Sleep(ctx, collectedIn); err != nil {
		return err
	}
	if listens {
		if err := c.scrape(ctx, h, p); err != nil {
			return err
		}
		mb, err := resident(p)
		c.listening = append(c.listening, mb)
		return err
	}
	// Garbage gathers with time, so this takes as long.
	if err := lab.Sleep(ctx, 2*scrapesInARow*scrapeInterval); err != nil {
		return err
	}
	mb, err := resident(p)
	c.memory = append(c.memory, mb)
	return err
}

// scrape measures an instance that listens, with and without scrapes in turn: what else the
// machine does, and when Go's collector runs, counts for both.
func (c *telemetryCosts) scrape(ctx context.Context, h *lab.Host, p *lab.Process) error {
	var used [2]float64 // without and with a scrape
	for i := range 2 * scrapesInARow {
		one, err := cpuDuring(func() error {
			if err := lab.Sleep(ctx, scrapeInterval); err != nil || i%2 == 0 {
				return err
			}
			took, err := scrape(h)
			c.scrapes = append(c.scrapes, took)
			return err
		}, p)
		if err != nil {
			return err
		}
		used[i%2] += one[0] / scrapesInARow
	}
	c.idle, c.scraped = append(c.idle, used[0]), append(c.scraped, used[1])
	return nil
}

// telemetryHCL is the configuration of an instance with many addresses.
func telemetryHCL(listens bool) string {
	text := "consul { prefix = \"telemetry\" }\n" + scaleHCL(scaleAddrs(telemetryVIPs))
	if listens {
		text += fmt.Sprintf("http { address = %q }\n", telemetryAddress)
	}
	return text
}

// allActive returns an error until n addresses are active.
func allActive(p *lab.Process, n int) error {
	active := 0
	for _, state := range p.States() {
		if state == "active" {
			active++
		}
	}
	if active < n {
		return fmt.Errorf("%d of %d addresses are active", active, n)
	}
	return nil
}

// scrape reads the metrics of a host's instance, as Prometheus does.
func scrape(h *lab.Host) (time.Duration, error) {
	client := http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return h.Dial(ctx, "tcp", telemetryAddress) },
	}}
	began := time.Now()
	resp, err := client.Get("http://" + telemetryAddress + "/metrics")
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		return 0, err
	}
	if resp.StatusCode != http.StatusOK {
		return 0, fmt.Errorf("scrape: %s", resp.Status)
	}
	return time.Since(began), nil
}

// section returns the section of the page.
func (c telemetryCosts) section() string {
	if len(c.scrapes) == 0 {
		return ""
	}
	scrapes := slices.Sorted(slices.Values(c.scrapes))
	self := func(v float64) float64 { return v }
	var b strings.Builder
	fmt.Fprintf(&b, telemetryText, telemetryVIPs, telemetryRuns, scrapeInterval/time.Second)
	fmt.Fprintf(&b, "| CPU | %.2f %% of a core | %.2f %% |\n", medianOf(c.idle, self), medianOf(c.scraped, self))
	fmt.Fprintf(&b, "| resident memory | %.1f MB | %.1f MB |\n", medianOf(c.memory, self), medianOf(c.listening, self))
	fmt.Fprintf(&b, "| a scrape | | %.1f ms, at most %.1f ms |\n", inMilliseconds(scrapes[len(scrapes)/2]), inMilliseconds(scrapes[len(scrapes)-1]))
	return b.String()
}

func inMilliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

const telemetryText = `
## Cost of telemetry

One idle agent serves %d addresses, without a listener and with one that is scraped every %[3]d s.
The figures are medians of %[2]d runs.

| | without | with |
| --- | --- | --- |
`
