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

var costsMode = flag.String("costs", "", "`check` or write the table of costs")

const (
	// costRuns is how often a case runs before its row is rewritten.
	costRuns = 5
	// alarmRuns is how often it runs before the check fails. By chance alone, five runs are all worse than five others
	// once in 252 times, and dozens of rows vary by more than their slack. For 15 runs it is once in 15,504.
	alarmRuns = 15
)

// TestCosts measures what ordinary events cost. Some rows jump between two values, so a median would raise false alarms.
// Instead the table has the worst of several runs, and a row has got worse if even the best run exceeds it.
func TestCosts(t *testing.T) {
	table := readCosts(t)
	if *costsMode == "" { // measuring takes minutes
		for _, c := range costCases() {
			assert.Contains(t, table, c.String(), "run make costs")
		}
		return
	}
	require.Contains(t, []string{"check", "write"}, *costsMode)
	for _, c := range costCases() {
		t.Run(c.String(), func(t *testing.T) {
			old, known := table[c.String()]
			if *costsMode == "check" {
				if s := c.sample(t, alarmRuns, func(s spread) bool { return !s.best.exceeds(old) }); s.best.exceeds(old) {
					t.Errorf("it costs at least %v, and did cost at most %v; if that is intended, run make costs", s.best, old)
				}
				return
			}
			// A row that still fits stays, so that the diff shows only real changes, and small ones cannot add up unseen.
			fits := func(s spread) bool { return known && s.fits(old) }
			if s := c.sample(t, costRuns, fits); !fits(s) {
				table[c.String()] = s.worst
			}
		})
	}
	if *costsMode == "write" {
		table.write(t)
	}
}

// sample measures a case so many times, or until that is enough.
func (c costCase) sample(t *testing.T, runs uint64, enough func(spread) bool) (s spread) {
	for n := range runs {
		var measured cost
		synctest.Test(t, func(t *testing.T) { measured = c.measure(t, *seed+n) })
		t.Logf("seed %d: %v", *seed+n, measured)
		s.add(measured)
		if enough(s) {
			break
		}
	}
	return s
}

// measure runs a cluster for one event. It leaves out the judges that poll, and does not undo the event.
func (c costCase) measure(t *testing.T, seed uint64) cost {
	at, e := c.site, c.event
	cfg := at.config(c.onOutage)
	if e.name == "failed-check" {
		cfg = requiring(cfg, 1)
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
	defer s.stop()
	time.Sleep(12*sec + time.Duration(seed*618%1000)*ms) // each seed meets the periodic timers in another phase
	if at.past != nil {
		at.past(s)
	}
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
