package integration

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/integration/lab"
)

const (
	// machineInterval is how often a machine looks at its clock.
	machineInterval = 50 * time.Millisecond
	// punctual is how late it may be without a stall.
	punctual = 30 * time.Millisecond
)

// machine measures for how long the machine of the tests stalls: either a process
// gets no CPU, or the kernel does not change addresses. It has one lock for the
// networks of all namespaces, so the removal of some other lab can block every
// "ip address" for seconds, and the removal of expired addresses with it.
type machine struct {
	quit chan struct{}
	done sync.WaitGroup

	mu     sync.Mutex // guards all following fields
	stalls []stall    // that are over
	began  time.Time  // of the look that is under way
}

// stall is a time in which the machine did not run.
type stall struct{ from, to time.Time }

// newMachine waits until the machine has not stalled for a moment, and starts to
// measure, until stop. It needs a host to change something on.
func newMachine(h *lab.Host) *machine {
	awaitCalm(h)
	m := &machine{quit: make(chan struct{}), began: time.Now()}
	m.done.Go(func() {
		for {
			select {
			case <-time.After(machineInterval):
			case <-m.quit:
				return
			}
			_ = h.SetLink("lo", true) // changes nothing, but takes the lock
			m.mu.Lock()
			m.stalls, m.began = m.soFar(), time.Now()
			m.mu.Unlock()
		}
	})
	return m
}

// soFar returns the stalls, with that of the look that is under way if it is late. m.mu must be held.
func (m *machine) soFar() []stall {
	if due, now := m.began.Add(machineInterval), time.Now(); now.Sub(due) > punctual {
		return append(m.stalls, stall{due, now})
	}
	return m.stalls
}

// stalled returns for how long the machine has stalled so far. It is safe for
// concurrent use.
func (m *machine) stalled() (total time.Duration) {
	if m == nil {
		return 0
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.soFar() {
		total += s.to.Sub(s.from)
	}
	return total
}

// ran returns the time between two moments, less the stalls in it. It is safe for concurrent use.
func (m *machine) ran(from, to time.Time) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	length := to.Sub(from)
	ran := length
	for _, s := range m.soFar() {
		ran -= max(0, min(s.to.Sub(from), length)-max(s.from.Sub(from), 0))
	}
	return ran
}

// stop ends the measurement.
func (m *machine) stop() {
	close(m.quit)
	m.done.Wait()
}

// awaitCalm waits until the kernel changes addresses without delay: a lab that has
// just been closed may still delay that. It gives up soon, for the tests may pass
// all the same.
func awaitCalm(h *lab.Host) {
	for began, prompt := time.Now(), 0; prompt < 10 && time.Since(began) < soon; {
		time.Sleep(machineInterval / 5)
		before := time.Now()
		_ = h.SetLink("lo", true)
		prompt++
		if time.Since(before) > punctual {
			prompt = 0
		}
	}
}

func TestOnlyStallsWithinATimeShortenIt(t *testing.T) {
	now := time.Now()
	at := func(seconds time.Duration) time.Time { return now.Add(seconds * time.Second) }
	m := &machine{stalls: []stall{{at(1), at(3)}, {at(5), at(6)}}, began: now.Add(time.Hour)}
	for between, want := range map[[2]time.Duration]time.Duration{{0, 1}: 1, {0, 2}: 1, {1, 2}: 0, {2, 7}: 3, {0, 9}: 6, {7, 9}: 2} {
		assert.Equal(t, want*time.Second, m.ran(at(between[0]), at(between[1])), "from second %d to %d", between[0], between[1])
	}
	assert.Equal(t, 3*time.Second, m.stalled())
}
