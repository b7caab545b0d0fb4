package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// updateTimeout is how long the measurement of one site may take. Nomad alone needs 15 s for each host.
const updateTimeout = 10 * time.Minute

// site is a cluster whose job is updated.
type site struct{ hosts, addresses int }

var sites = []site{{3, 1}, {10, 1}, {3, 1000}}

// title is how -only names the site, after the peer.
func (s site) title() string { return fmt.Sprintf("update %d hosts %d", s.hosts, s.addresses) }

func (s site) String() string {
	if s.addresses == 1 {
		return fmt.Sprintf("%d hosts", s.hosts)
	}
	return fmt.Sprintf("%d hosts, %d addresses", s.hosts, s.addresses)
}

var (
	deployed   = figure{"`deploy`: a good update, s", 1}
	reverted   = figure{"`deploy`: a wrong port, until it is reverted, s", 1}
	runByNomad = figure{"`nomad job run`: a good update, s", 1}
)

// updatePlan returns the sites that the command line names.
func (o options) updatePlan() (plan []site) {
	for _, s := range sites {
		if o.wants(updateSection) && o.selects(standard, s.title()) {
			plan = append(plan, s)
		}
	}
	return plan
}

// updateResults are the times of all sites.
type updateResults struct {
	planned  []site
	measured map[site]map[figure][]time.Duration
}

func (rs updateResults) failed() int { return len(rs.planned) - len(rs.measured) }

// measureUpdates measures each site in a lab of its own.
func (b *bench) measureUpdates(ctx context.Context) updateResults {
	all := updateResults{b.updatePlan(), map[site]map[figure][]time.Duration{}}
	for _, s := range all.planned {
		t := &updateTrial{site: s, times: map[figure][]time.Duration{}}
		cluster := lab.Clients.Cluster()
		cluster.Hosts = s.hosts
		limited, cancel := context.WithTimeoutCause(ctx, updateTimeout, errNotDone)
		err := b.inLab(limited, cluster, s.title(), func(l *benchLab) error {
			t.benchLab = l
			return t.measure(limited)
		})
		cancel()
		if err != nil {
			b.logf("    FAILED: %v", err)
			continue
		}
		all.measured[s] = t.times
	}
	return all
}

// updateTrial is a site under Nomad, whose addresses require a web server.
type updateTrial struct {
	*benchLab
	site
	nomad    *lab.NomadCluster
	nomadBin string
	revision int
	times    map[figure][]time.Duration
}

func (t *updateTrial) measure(ctx context.Context) (err error) {
	if t.nomadBin, err = lab.Nomad.Find(); err != nil {
		return err
	}
	for _, h := range t.Servers {
		l, err := h.Listen("tcp", "127.0.0.1:8080")
		if err != nil {
			return err
		}
		defer l.Close()
		go func() { _ = http.Serve(l, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})) }() // until Close
	}
	if t.nomad, err = lab.StartNomad(ctx, t.nomadBin, lab.NomadConfig{}, t.Servers); err != nil {
		return err
	}
	const deploy = `"$CONSUL_VIP" deploy -binary="$CONSUL_VIP" "$FILE"`
	if err := t.run(ctx, 8080, deploy); err != nil {
		return err
	}
	for range t.n {
		if err := t.timed(ctx, deployed, func() error { return t.run(ctx, 8080, deploy) }); err != nil {
			return err
		}
	}
	return errors.Join(
		t.timed(ctx, reverted, func() error { return t.run(ctx, 8081, deploy+` 2>&1 | grep "job is reverted, because"`) }),
		t.timed(ctx, runByNomad, func() error { return t.runByNomad(ctx) }),
	)
}

// timed waits until the last announcements are over, and records the time of a step.
func (t *updateTrial) timed(ctx context.Context, f figure, step func() error) error {
	if err := lab.Sleep(ctx, calmTime); err != nil {
		return err
	}
	began := time.Now()
	err := step()
	t.times[f] = append(t.times[f], time.Since(began))
	t.logf("    %s: %.1f", f.title, time.Since(began).Seconds())
	return err
}

// run runs commands on the first host, with a changed configuration whose check asks a port.
func (t *updateTrial) run(ctx context.Context, port int, commands string) error {
	t.revision++
	var hcl strings.Builder
	fmt.Fprintf(&hcl, "# revision %d\ncheck \"web\" { http = \"http://127.0.0.1:%d/\" }\n", t.revision, port)
	for _, addr := range scaleAddrs(t.addresses) {
		fmt.Fprintf(&hcl, "vip %q { require = [\"web\"] }\n", addr)
	}
	file, err := t.Servers[0].WriteFile("update.hcl", []byte(hcl.String()))
	if err != nil {
		return err
	}
	out, err := t.Servers[0].Run(ctx, lab.Command{
		Args: []string{"sh", "-c", commands},
		Env:  []string{"CONSUL_VIP=" + t.ConsulVIP, "NOMAD=" + t.nomadBin, "FILE=" + file, "NOMAD_ADDR=" + t.nomad.Address()},
	})
	if err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	return nil
}

// runByNomad leaves an update to Nomad, and waits until the last client has started its new task.
func (t *updateTrial) runByNomad(ctx context.Context) error {
	const job = "consul-vip"
	before, err := t.nomad.Allocation(job, job, t.Servers[0])
	if err != nil {
		return err
	}
	if err := t.run(ctx, 8080, `"$CONSUL_VIP" job -nomad-version="$("$NOMAD" version)" -binary="$CONSUL_VIP" "$FILE" | "$NOMAD" job run -detach -`); err != nil {
		return err
	}
	for _, h := range t.Servers {
		for {
			if a, err := t.nomad.Allocation(job, job, h); err == nil && a.JobVersion > before.JobVersion && a.Running() == nil {
				break
			}
			if err := lab.Sleep(ctx, 100*time.Millisecond); err != nil {
				return err
			}
		}
	}
	return nil
}

// section returns the section of the page.
func (rs updateResults) section() string {
	table := grid(rs.planned, []figure{deployed, reverted, runByNomad}, func(row site, f figure) string {
		times, ok := rs.measured[row]
		if !ok {
			return "failed"
		}
		seconds := func(d time.Duration) string { return f.format(d.Seconds()) }
		return fmt.Sprintf("%s (%d)", spread(times[f], seconds), len(times[f]))
	})
	return below(updateSection.heading()+updateText, table)
}

const updateText = `
Each address requires an ` + "`http`" + ` check with the default times. Nomad alone judges no host, and would take the wrong port to all of them.

`
