package simulation

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
)

// tableOfTroubles returns the table of what a service's troubles cost.
func tableOfTroubles() *costTable {
	table := &costTable{file: "troubles.txt", subject: "a service's troubles", key: "trouble,extent", columns: []int{moveCount, noPageMillis}}
	for _, tr := range troubles {
		table.events = append(table.events, []costRow{{name: tr.String(), measure: tr.measure}})
	}
	for _, tr := range cloudTroubles {
		table.events = append(table.events, []costRow{{name: tr.String(), measure: tr.measure}})
	}
	return table
}

// A trouble happens to the site behind an address whose check sets no timing.
type trouble struct {
	name     string
	byConsul bool          // the check is a service check, not an http check
	hosts    int           // 0: three
	always   habits        // of all web servers, from the start
	lasts    time.Duration // 0: the trouble is brief, and its cost depends on when the check runs next
	calm     time.Duration // passes before it begins
	// play may leave the servers broken. It is nil if their habits are the trouble.
	play func(s stage, owner *host)
}

const (
	slowPage   = 1200 * ms // longer than the interval of the check, and shorter than its timeout
	slowerPage = 1300 * ms
	twoASecond = 500 * ms
	// A brief trouble begins in so many phases of the check's interval, and is watched for a while.
	phases  = 5
	briefly = 2 * restartTime
)

var troubles = []trouble{
	{name: "crash", play: func(s stage, h *host) { s.servers[h].stop() }},
	{name: "hang", play: func(s stage, h *host) { s.servers[h].freeze(time.Hour) }},
	{name: "stall-1.2s", play: func(s stage, h *host) { s.servers[h].freeze(1200 * ms) }},
	{name: "502-for-0.15s", play: func(s stage, h *host) {
		defer s.servers[h].fail(http.StatusBadGateway)()
		time.Sleep(150 * ms)
	}},
	{name: "restarts-in-turn", hosts: 2, play: func(s stage, h *host) { s.restartInTurn(h, s.stopServer, 0) }},
	{name: "always-slow", lasts: 30 * sec, always: habits{takes: slowPage}},
	{name: "always-slow-one-worker", lasts: 30 * sec, always: habits{takes: slowPage, oneWorker: true}},
	{name: "turns-slow-one-worker", lasts: 30 * sec, always: habits{oneWorker: true}, play: stage.turnSlow},
	{name: "varies-one-worker", lasts: 2 * time.Minute, always: habits{oneWorker: true}, play: stage.vary},
	{name: "slow-spells-one-worker", lasts: 2 * time.Minute, always: habits{oneWorker: true}, play: stage.slowNowAndThen},
	{name: "restart-always-slow-one-worker", lasts: 30 * sec, hosts: 2, always: habits{takes: slowerPage, oneWorker: true}, play: func(s stage, h *host) {
		s.restartInTurn(h, s.stopServer, 0)
	}},
	{name: "one-in-30-takes-2s", lasts: 150 * sec, always: habits{outlier: 2 * sec}},
	{name: "rate-limit", lasts: 30 * sec, always: habits{spacing: twoASecond}},
	{name: "rate-limit-always-slow", lasts: 30 * sec, always: habits{spacing: twoASecond, takes: slowPage}},
	{name: "rate-limit-turns-slow", lasts: 30 * sec, always: habits{spacing: twoASecond}, play: stage.turnSlow},
	{name: "load-causes-failure", lasts: time.Minute, play: func(s stage, _ *host) {
		s.underLoad(func(h *host) func() { return s.servers[h].fail(http.StatusServiceUnavailable) })
	}},
	{name: "crash-loop-on-one", lasts: time.Minute, play: func(s stage, h *host) { s.crashAgainAndAgain(h) }},
	{name: "crash-loop-on-all", lasts: time.Minute, play: func(s stage, _ *host) { s.crashAgainAndAgain(s.hosts...) }},
	{name: "load-causes-warning", byConsul: true, calm: time.Minute, lasts: time.Minute, play: func(s stage, _ *host) { s.underLoad((*host).warn) }},
	{name: "dead-but-warning", byConsul: true, play: func(s stage, h *host) { s.stopWithWarning(h) }},
	{name: "dead-but-warning-after-restarts", byConsul: true, calm: time.Minute, lasts: time.Minute, play: func(s stage, h *host) {
		s.restartInTurn(h, s.stopWithWarning, 3*sec)
		s.stopWithWarning(h)
	}},
}

func (tr trouble) String() string {
	if tr.lasts == 0 {
		return fmt.Sprintf("%s,%d-times", tr.name, phases)
	}
	return fmt.Sprintf("%s,for-%.0fs", tr.name, tr.lasts.Seconds())
}

// measure returns what a trouble costs. For a brief one, that is the sum of all phases.
func (tr trouble) measure(t *testing.T, seed uint64) (sum cost) {
	if tr.lasts > 0 {
		return tr.measureAt(t, seed, config.DefaultCheckInterval/2)
	}
	const step = config.DefaultCheckInterval / phases
	for phase := step / 2; phase < config.DefaultCheckInterval; phase += step {
		for column, n := range tr.measureAt(t, seed, phase) {
			sum[column] += n
		}
	}
	return sum
}

// measureAt runs a cluster, and begins the trouble that long after a run of the owner's check.
func (tr trouble) measureAt(t *testing.T, seed uint64, phase time.Duration) (c cost) {
	s := tr.start(t, seed)
	defer s.stop()
	owner := s.owner()
	require.True(t, owner != nil, "the address has no owner")
	sinceRun := (s.log.elapsed() - owner.latest.Load().began) % config.DefaultCheckInterval
	time.Sleep(config.DefaultCheckInterval - sinceRun + phase)

	moves := s.watchMoves()
	var playing sync.WaitGroup
	s.until = time.Now().Add(cmp.Or(tr.lasts, briefly))
	if tr.play != nil {
		playing.Go(func() { tr.play(s, owner) })
	}
	for time.Now().Before(s.until) {
		time.Sleep(ms)
		if h := s.owner(); h == nil || !s.servers[h].works() {
			c[noPageMillis]++
		}
	}
	c[moveCount] = moves()
	playing.Wait()
	assert.Empty(t, s.failures.String())
	if *out != "" {
		t.Log("log:", s.write(t, seed))
	}
	return c
}

// bareHTTP is an http check that sets no timing.
var bareHTTP = mustParse(`
check "site" { http = "http://127.0.0.1/" }
vip "10.0.0.1" { require = ["site"] }
`).Checks[0]

// start starts the cluster of a trouble, without the judges that poll. The caller stops it.
func (tr trouble) start(t *testing.T, seed uint64) stage {
	check := bareHTTP
	if tr.byConsul {
		check = web
	}
	s := stage{script: newScript(t, seed, requiring(shippedConfig(), check), cmp.Or(tr.hosts, 3)), servers: map[*host]*webServer{}}
	go s.net.segment.deliver(t.Context().Done())
	for i, h := range s.hosts { // real hosts neither check in step, nor meet an outlier together
		s.servers[h] = &webServer{closed: t.Context().Done(), habits: tr.always, requests: i * outlierEvery / len(s.hosts)}
		s.mu.Lock()
		h.dial = s.servers[h].dial
		h.ensure()
		s.mu.Unlock()
		time.Sleep(check.Interval / time.Duration(len(s.hosts)))
	}
	s.setCalm(true)
	time.Sleep(8*sec + tr.calm)
	return s
}

// A stage is a cluster with a web server on each host.
type stage struct {
	script
	servers map[*host]*webServer
	until   time.Time // when the trouble's time is up
}

func (s stage) stopServer(h *host) (start func()) { return s.servers[h].stop() }

// stopWithWarning stops a server whose check in Consul is a script that then exits with 1.
func (s stage) stopWithWarning(h *host) (start func()) {
	startServer, pass := s.stopServer(h), h.warn()
	return func() {
		startServer()
		pass()
	}
}

// restartTime is how long a web server is down when it restarts.
const restartTime = 4 * sec

// restartInTurn restarts the owner's service, and then each other one, with a pause after each.
func (s script) restartInTurn(owner *host, stop func(*host) (start func()), pause time.Duration) {
	restart := func(h *host) {
		start := stop(h)
		time.Sleep(restartTime)
		start()
		time.Sleep(pause)
	}
	restart(owner)
	for _, h := range s.hosts {
		if h != owner {
			restart(h)
		}
	}
}

// setPageTime changes how long the page takes on all hosts.
func (s stage) setPageTime(d time.Duration) {
	for _, w := range s.servers {
		w.change(func() { w.takes = d })
	}
}

func (s stage) turnSlow(*host) { s.setPageTime(slowPage) }

// vary lets the page take between 0.7 and 1.3 s, in no order.
func (s stage) vary(*host) {
	for random := rand.New(rand.NewPCG(1, 2)); time.Now().Before(s.until); time.Sleep(300 * ms) {
		s.setPageTime(slowerPage - time.Duration(random.IntN(600))*ms)
	}
}

// slowNowAndThen makes the page slow for 5 s of each minute.
func (s stage) slowNowAndThen(*host) {
	for time.Now().Before(s.until) {
		s.setPageTime(slowerPage)
		time.Sleep(5 * sec)
		s.setPageTime(0)
		time.Sleep(55 * sec)
	}
}

// underLoad lets each server ail when it has had the address for 2 s, until a second after the address has left.
func (s stage) underLoad(ail func(*host) (cure func())) {
	defer eachOf(s.hosts, func(h *host) func() { return load{s.addr, 2 * sec, sec}.afflict(h, ail) })()
	time.Sleep(time.Until(s.until))
}

// crashAgainAndAgain lets the servers of some hosts crash in a loop, one host after the other.
func (s stage) crashAgainAndAgain(hosts ...*host) {
	const down, up = 1500 * ms, 4200 * ms
	var loops sync.WaitGroup
	for _, h := range hosts {
		loops.Go(func() {
			for time.Now().Before(s.until) {
				start := s.stopServer(h)
				time.Sleep(down)
				start()
				time.Sleep(up)
			}
		})
		time.Sleep((down + up) / time.Duration(len(hosts)))
	}
	loops.Wait()
}
