package lab

import (
	"errors"
	"fmt"
	"runtime"
	"sort"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// stallInterval is how often a StallMeter wakes up on each processor.
	stallInterval = 10 * time.Millisecond
	// punctual is how late it may wake up without a stall. A machine with a processor to spare needs a tenth of that.
	punctual = 5 * time.Millisecond
	// meteredCPUs limits the cost on a large machine, whose processors are seldom late one by one.
	meteredCPUs = 4
)

// A StallMeter measures how late the machine is, whatever the programs in the lab do about it. On each
// processor a thread wakes up at an interval and takes the kernel's lock of the networks. So it waits
// where an agent would: for a processor, for the hypervisor, and for that lock, which all namespaces
// share. The removal of another lab can hold it for seconds, and no address comes or goes meanwhile.
//
// All methods are safe for concurrent use.
type StallMeter struct {
	ns     *namespace
	socket int // in ns
	cpus   []*stalls
	quit   chan struct{}
	done   sync.WaitGroup
}

// NewStallMeter starts to measure. Close must be called to end it.
func NewStallMeter() (*StallMeter, error) {
	var allowed unix.CPUSet
	if err := unix.SchedGetaffinity(0, &allowed); err != nil {
		return nil, fmt.Errorf("processors of this process: %w", err)
	}
	ns, err := newNamespace()
	if err != nil {
		return nil, err
	}
	m := &StallMeter{ns: ns, quit: make(chan struct{})}
	if err := ns.do(func() (err error) {
		m.socket, err = unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
		return err
	}); err != nil {
		return nil, errors.Join(err, ns.close())
	}
	for cpu := 0; len(m.cpus) < min(allowed.Count(), meteredCPUs); cpu++ {
		if allowed.IsSet(cpu) {
			s := &stalls{due: time.Now()}
			m.cpus = append(m.cpus, s)
			m.done.Go(func() { m.measure(cpu, s) })
		}
	}
	return m, nil
}

// measure records the stalls of one processor until Close. Its thread ends with it.
func (m *StallMeter) measure(cpu int, s *stalls) {
	runtime.LockOSThread()
	var only unix.CPUSet
	only.Set(cpu)
	_ = unix.SchedSetaffinity(0, &only) // if the processor is gone, any other will do
	loopback, _ := unix.NewIfreq("lo")  // fails only for a long name
	interval := unix.NsecToTimespec(int64(stallInterval))
	for {
		select {
		case <-m.quit:
			return
		default:
		}
		_ = unix.IoctlIfreq(m.socket, unix.SIOCSIFFLAGS, loopback) // changes nothing, but takes the lock
		s.woke(time.Now())
		_ = unix.Nanosleep(&interval, nil) // after a signal, the next sample is early
	}
}

// Stalled returns for how long the machine was late between two moments, on its worst processor.
func (m *StallMeter) Stalled(from, to time.Time) time.Duration { return m.Cost(from, to, 0) }

// Cost is Stalled for work that loses a whole step to any stall, however short.
func (m *StallMeter) Cost(from, to time.Time, step time.Duration) (longest time.Duration) {
	for _, s := range m.cpus {
		longest = max(longest, s.between(from, to, time.Now(), step))
	}
	return longest
}

// Close ends the measurement.
func (m *StallMeter) Close() error {
	close(m.quit)
	m.done.Wait()
	return errors.Join(unix.Close(m.socket), m.ns.close())
}

// stalls are the times in which the thread of one processor should have run, but did not.
type stalls struct {
	mu   sync.Mutex // guards all following fields
	over []stall    // in their order
	due  time.Time  // of the next wake-up
}

type stall struct{ from, to time.Time }

// within returns the part of the stall that lies between two moments.
func (s stall) within(from, to time.Time) time.Duration {
	return max(0, min(s.to.Sub(from), to.Sub(from))-max(s.from.Sub(from), 0))
}

// woke records a wake-up.
func (s *stalls) woke(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.due) > punctual {
		s.over = append(s.over, stall{s.due, now})
	}
	s.due = now.Add(stallInterval)
}

// cost is within, but at least a step if the stall touches that time.
func (s stall) cost(from, to time.Time, step time.Duration) time.Duration {
	if d := s.within(from, to); d > 0 {
		return max(d, step)
	}
	return 0
}

// between sums up the costs of the stalls between two moments, with one that is still going on.
func (s *stalls) between(from, to, now time.Time, step time.Duration) (total time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	first := sort.Search(len(s.over), func(i int) bool { return s.over[i].to.After(from) })
	for _, one := range s.over[first:] {
		total += one.cost(from, to, step)
	}
	if now.Sub(s.due) > punctual {
		total += stall{s.due, now}.cost(from, to, step)
	}
	return total
}
