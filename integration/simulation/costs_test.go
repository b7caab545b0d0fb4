package simulation

import (
	"flag"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var costsMode = flag.String("costs", "", "`check` or write the tables of costs")

const (
	// costRuns is how often a case runs before its row is rewritten.
	costRuns = 5
	// alarmRuns is how often it runs before the check fails. By chance alone, five runs are all worse than five others
	// once in 252 times, and dozens of rows vary by more than their slack. For 15 runs it is once in 15,504.
	alarmRuns = 15
)

// TestCosts measures what ordinary events and a service's troubles cost. Some rows jump between two values, so a median would raise false alarms.
// Instead a table has the worst of several runs, and a row has got worse if even the best run exceeds it. An event that
// is slow only at times passes that test in each row, so the first runs of all its rows are judged together too.
func TestCosts(t *testing.T) {
	require.Contains(t, []string{"", "check", "write"}, *costsMode)
	for _, table := range []*costTable{tableOfEvents(), tableOfTroubles()} {
		table.read(t)
		switch *costsMode {
		case "": // measuring takes minutes
			for _, row := range slices.Concat(table.events...) {
				assert.Contains(t, table.costs, row.name, "run make costs")
			}
		case "check":
			for _, rows := range table.events {
				table.check(t, rows)
			}
		case "write":
			for _, rows := range table.events {
				table.update(t, rows)
			}
			table.write(t)
		}
	}
}

// check fails if the rows of one event cost more than the table says.
func (table *costTable) check(t *testing.T, rows []costRow) {
	var first firstRuns
	for _, c := range rows {
		t.Run(c.name, func(t *testing.T) {
			old := table.costs[c.name]
			s := table.sample(t, c, alarmRuns, func(s spread) bool { return !s.best.exceeds(old) })
			first.add(c, s.first, old)
			if s.best.exceeds(old) {
				t.Errorf("it costs at least %v, and did cost at most %v; if that is intended, run make costs", table.describe(s.best), table.describe(old))
			}
		})
	}
	if first.oftenWorse() {
		t.Errorf("%d of %d rows cost far more in their first run; if that is intended, run make costs: %v", len(first.worse), first.rows, first.worse)
	}
}

// update rewrites the rows of one event that have changed. A row that still fits stays, so that the diff shows only real
// changes, and small ones cannot add up unseen.
func (table *costTable) update(t *testing.T, rows []costRow) {
	var first firstRuns
	for _, c := range rows {
		t.Run(c.name, func(t *testing.T) {
			old, known := table.costs[c.name]
			fits := func(s spread) bool { return known && s.fits(old) }
			s := table.sample(t, c, costRuns, fits)
			if !fits(s) {
				table.costs[c.name] = s.worst
			}
			first.add(c, s.first, table.costs[c.name])
		})
	}
	if first.oftenWorse() {
		for _, c := range first.worse {
			table.costs[c.name] = table.sample(t, c, costRuns, func(spread) bool { return false }).worst
		}
	}
}

// sample measures a row so many times, or until that is enough. Neighboring rows begin with different seeds, so that the
// first runs of an event meet the timers in several phases.
func (table *costTable) sample(t *testing.T, c costRow, runs uint64, enough func(spread) bool) (s spread) {
	for n := range runs {
		seed := *seed + (c.number%costRuns+n)%runs
		var measured cost
		synctest.Test(t, func(t *testing.T) { measured = c.measure(t, seed) })
		t.Logf("seed %d: %v", seed, table.describe(measured))
		s.add(measured)
		if enough(s) {
			break
		}
	}
	return s
}

// start starts the cluster of a case, without the judges that poll. The caller stops it.
func (c costCase) start(t *testing.T, seed uint64) script {
	at := c.site
	cfg := at.config(c.onOutage)
	if c.event.name == "failed-check" {
		cfg = requiring(cfg, web)
	}
	s := newScript(t, seed, cfg, 3+at.moreHosts)
	if at.build != nil {
		at.build(s)
	}
	for _, h := range s.elsewhere {
		h.original, h.config = &s.base, &s.base
	}
	go s.net.segment.deliver(t.Context().Done())
	s.setCalm(true)
	time.Sleep(12*sec + time.Duration(seed*618%1000)*ms) // each seed meets the periodic timers in another phase
	if at.past != nil {
		at.past(s)
	}
	return s
}

// measure runs a cluster for one event. It does not undo the event.
func (c costCase) measure(t *testing.T, seed uint64) cost {
	s, e := c.start(t, seed), c.event
	defer s.stop()
	require.True(t, s.owner() != nil, "the address has no owner")
	e.begin(s, s.owner())
	measured := s.costOfNext(e.watched)
	if e.name == "failed-check" { // the old owner's kernel answers until the move, but no client is served
		measured[downMillis] = max(measured[downMillis], measured[movedMillis])
	}
	if e.boots() { // chance decides whether the last owner gets an address again
		measured[moveCount] = max(measured[moveCount], len(s.addrs))
		measured[movedMillis] = max(measured[movedMillis], measured[downMillis])
	}
	assert.Empty(t, s.failures.String())
	if *out != "" {
		t.Log("log:", s.write(t, seed))
	}
	return measured
}

// lacksService reports whether no host answers for an address, or one whose service is dead.
func (s script) lacksService(addr netip.Addr) bool {
	h := s.ownerOf(addr)
	s.mu.Lock()
	defer s.mu.Unlock()
	return h == nil || h.failure(web.Service) != ""
}

// awaitService waits until all addresses lead to a living service.
func (s script) awaitService() {
	for began := time.Now(); slices.ContainsFunc(s.addrs, s.lacksService); time.Sleep(100 * ms) {
		require.Less(s.t, time.Since(began), 2*time.Minute, "an address stays down")
	}
}

// costOfNext lets some time pass, and more while an address is down. It returns the costs.
func (s script) costOfNext(d time.Duration) (c cost) {
	began, before, client := s.log.elapsed(), s.moves(), s.net.client
	s.locked(func() {
		for addr := range client.gaps.since {
			client.gaps.since[addr] = began
		}
	})
	var gaps []func() time.Duration
	for _, addr := range s.addrs {
		gaps = append(gaps, s.watchGap(addr))
	}
	frames := s.net.sent.watch(func(f *frame) bool {
		if f.isPing() {
			c[pingFrames]++
		} else {
			c[arpFrames]++
		}
		return false
	})
	time.Sleep(d)
	s.awaitService()
	frames.stop()
	for i, addr := range s.addrs {
		c[downMillis] = max(c[downMillis], int(gaps[i]()/ms))
		c[moveCount] += s.moves()[addr] - before[addr]
		s.locked(func() { c[movedMillis] = max(c[movedMillis], int((client.movedAt[addr]-began)/ms)) })
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.exits {
		if e.at >= began && e.code != exitStopped && e.code != exitKilled {
			c[exitCount]++
		}
	}
	return c
}
