package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

const (
	// clientInterval is the time between two requests of the client to one address.
	clientInterval = 25 * time.Millisecond
	// lostInARow is how many requests must stay unanswered for an address to be down. A lossy switch
	// loses that many once in 10^10 times.
	lostInARow = 10
	// judgeInterval is the time between two sights.
	judgeInterval = 50 * time.Millisecond
	// neighborSeconds is how long the client believes its neighbor cache: four hours, as routers do. So it
	// depends on the announcements, and its own requests do not count against max_arp_rate.
	neighborSeconds = "14400"
)

// monitor shows the judge what the client sees and what chaos does. The judge's clock stands still while the
// machine is late. The methods are safe for concurrent use.
type monitor struct {
	lab      *chaosLab
	violated reportViolation
	clients  *lab.ClientGroup
	stalls   *lab.StallMeter
	contacts [hosts]contact

	mu     sync.Mutex // guards all following fields
	judge  *judge     // nil before start
	ended  bool
	ticked time.Time     // when now was last advanced
	now    time.Duration // the judge's clock
	late   time.Duration // what that has left out
	paused time.Duration // since the machine last ran
	pauses int           // that were a cause

	faults, alone int
}

// newMonitor starts the client and the meter. close must be called.
func newMonitor(l *chaosLab, violated reportViolation) (m *monitor, err error) {
	m = &monitor{lab: l, violated: violated}
	for _, family := range []string{"ipv4", "ipv6"} {
		if err := l.Client.SetSysctl("net/"+family+"/neigh/"+serviceInterface+"/delay_first_probe_time", neighborSeconds); err != nil {
			return nil, err
		}
	}
	m.stalls, err = lab.NewStallMeter()
	if err != nil {
		return nil, err
	}
	m.clients, err = l.Client.NewClients(clientInterval, allVIPs()...)
	if err != nil {
		return nil, errors.Join(err, m.stalls.Close())
	}
	return m, nil
}

func (m *monitor) close() error {
	m.clients.Stop()
	return m.stalls.Close()
}

// start begins to judge. Call it when all has settled for the first time.
func (m *monitor) start(o options) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.judge, m.ticked = newJudge(o), time.Now()
}

// stop ends the judging.
func (m *monitor) stop() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ended = true
}

// judging calls f with m.mu locked and the clock advanced, between start and stop.
func (m *monitor) judging(f func(*judge)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.judge == nil || m.ended {
		return
	}
	at := time.Now()
	passed, late := at.Sub(m.ticked), m.stalls.Stalled(m.ticked, at)
	m.ticked, m.now, m.late = at, m.now+passed-late, m.late+late
	// A pause seldom begins at a tick, and it delays the next one.
	switch {
	case late >= hostCheck || late >= passed*9/10:
		m.paused += late
	case passed >= judgeInterval/2:
		m.paused = 0
	}
	f(m.judge)
}

// run looks until ctx ends.
func (m *monitor) run(ctx context.Context, w *watch) error {
	var following sync.WaitGroup
	defer following.Wait()
	for i, n := range m.lab.nodes {
		following.Go(func() { m.contacts[i].follow(ctx, n.consul) })
		following.Go(func() { m.contacts[i].watchGossip(ctx, n.consul) })
	}
	for lab.Sleep(ctx, judgeInterval) == nil {
		consul, settled, shared := w.consulState(), w.steady(), w.shared()
		m.judging(func(j *judge) { m.look(j, consul, settled, shared) })
	}
	return nil
}

// look shows the judge one sight. m.mu must be locked.
func (m *monitor) look(j *judge, consul consulState, settled bool, shared [vips]bool) {
	s := sight{hosts: make(map[string]hostSight), shared: shared, settled: settled, ranking: consul.ranking, paused: m.paused, late: m.late}
	for i, c := range m.clients.All {
		s.answers[i] = m.answerer(c.Silence())
		if s.answers[i] != j.last.answers[i] {
			m.lab.journal.note("client", "%s: answered by %q", vipOf(i), s.answers[i])
		}
	}
	for i, n := range m.lab.nodes {
		host := hostSight{member: consul.members[n.Name]}
		if p := n.instance.Running(); p != nil {
			host.pid = p.PID()
		}
		host.consul, host.outage = m.contacts[i].sight(time.Now())
		host.outage = host.outage || n.consulDown.held()
		s.hosts[n.Name] = host
		if host != j.last.hosts[n.Name] {
			m.lab.journal.note("judge", "%s: %+v", n.Name, host)
		}
	}
	if s.paused >= hostCheck && j.last.paused < hostCheck {
		m.pauses++
		m.lab.journal.note("judge", "the machine has not run for %v", s.paused)
	}
	for _, problem := range j.look(m.now, s) {
		m.violated("availability", "%v (the machine was late for %v of the last %v)", problem,
			m.stalls.Stalled(m.ticked.Add(-before), m.ticked).Round(time.Millisecond), before)
	}
}

// answerer returns the host that answers the client, or "". A stranger's answer is none.
func (m *monitor) answerer(s lab.Silence) string {
	// The answers may be waiting to be read.
	down := s.Requests >= lostInARow && time.Since(s.Since)-m.stalls.Stalled(s.Since, time.Now()) >= (lostInARow-1)*clientInterval
	if down || m.lab.nodeOf(s.After) == nil {
		return ""
	}
	return s.After
}

// during tells the judge of a fault while do runs.
func (m *monitor) during(f Fault, n *node, do func() error) error {
	var h *hit
	m.judging(func(j *judge) {
		h = j.begin(m.now, f, n.Name)
		m.faults++
		if h.alone || j.failover && j.aloneInOutage() {
			m.alone++
		}
		m.lab.journal.note("judge", "%d finds all calm: %t", f.Number, h.alone)
	})
	defer m.judging(func(j *judge) { j.end(m.now, h) })
	return do()
}

// exited returns an error if nothing explains that a process has lost a lock or its session.
func (m *monitor) exited(n *node) (err error) {
	m.judging(func(j *judge) {
		if !m.contacts[slices.Index(m.lab.nodes, n)].hasNews() { // the judge learns that with the next sight
			err = j.exited(n.Name)
		}
	})
	return err
}

// calm returns an error while anything that has happened may still have an effect.
func (m *monitor) calm() (err error) {
	m.judging(func(j *judge) {
		if !j.calm(m.now) {
			err = errors.New("addresses, members or Consul still change")
		}
	})
	return err
}

// print prints how strict the judge could be.
func (m *monitor) print(out io.Writer) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.judge == nil {
		return
	}
	m.judge.worst.print(out)
	fmt.Fprintf(out, "judged without an excuse: %s; with failover: %s\n", m.judge.judged, m.judge.judgedFailover)
	fmt.Fprintf(out, "%d of %d faults found all calm; the machine was late for %v of %v, and paused %d times\n",
		m.alone, m.faults, m.late.Round(time.Second), (m.now + m.late).Round(time.Second), m.pauses)
}
