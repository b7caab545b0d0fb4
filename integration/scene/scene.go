package scene

import (
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// firstHTTPPort and firstFrontPort are below all ports of the scenes' instances and fronts.
const (
	firstHTTPPort  = 9500
	firstFrontPort = 18500
)

// EveryAddress is how often the observer asks for an address.
const EveryAddress = 10 * time.Millisecond

// Scene is one test's part of a lab: addresses, a KV prefix and consul-vip
// instances of its own, a client of the first address and an observer of all.
//
// At the end of every test, no question on the wire may have been answered by two
// hosts, no host may have kept an address, and no watchdog may have aborted an instance.
type Scene struct {
	*lab.Lab
	*Checks

	Addresses Addresses
	CLI       CLI
	Faults    Faults
	HTTP      HTTP
	Services  Services
	Store     Store
	Traffic   Traffic

	Name         string // the KV prefix and the service's name
	HTTPPort     int    // where its instances listen for HTTP requests, if a test wants that
	frontPort    uint16 // where the fronts between its instances and Consul listen
	VIP          netip.Addr
	VIPs         []netip.Addr
	Pinger       *lab.Client      // of the first address
	Wire         *lab.Observer    // of all addresses
	Instances    []*lab.Process   // of consul-vip; the end stops them
	Others       []*lab.Process   // of other programs; the end kills them
	ConsulServer *lab.ConsulAgent // the Consul server that the test itself asks
	began        time.Time

	// Excused says which questions two hosts may answer: none, unless a test expects it.
	Excused func(lab.Double) bool
}

// scenes and addresses count the scenes and their addresses: each scene has its own name
// and addresses, also beside others in the same lab.
var scenes, addresses atomic.Int32

// New prepares a scene with one address in the shared lab. Nothing runs yet.
func New(t *testing.T) *Scene {
	t.Helper()
	return NewIn(t, SharedLab(t))
}

// NewOf prepares a scene with these addresses in the shared lab.
func NewOf(t *testing.T, every time.Duration, vips ...netip.Addr) *Scene {
	t.Helper()
	return NewWith(t, SharedLab(t), every, vips...)
}

// NewWithClients prepares a scene in the shared lab in which the hosts have client
// agents and Consul has a network of its own. Nothing runs yet.
func NewWithClients(t *testing.T) *Scene {
	t.Helper()
	return NewIn(t, SharedLabOf(t, lab.Clients))
}

// NewIn prepares a scene with one IPv4 address in a lab.
func NewIn(t *testing.T, w *lab.Lab) *Scene {
	t.Helper()
	return NewOfFamily(t, w, IPv4)
}

// NewWith prepares a scene with these addresses in a lab. The observer asks
// for each address at this interval.
func NewWith(t *testing.T, w *lab.Lab, every time.Duration, vips ...netip.Addr) *Scene {
	t.Helper()
	s := &Scene{Lab: w, Checks: NewChecks(t), VIP: vips[0], VIPs: vips, ConsulServer: w.Cluster.Servers[0]}
	s.Addresses, s.CLI, s.Faults, s.HTTP = Addresses{s}, CLI{s}, Faults{s}, HTTP{s}
	s.Services, s.Store, s.Traffic = Services{s}, Store{s}, Traffic{s}
	number := scenes.Add(1)
	s.Name, s.HTTPPort, s.frontPort = fmt.Sprintf("scene-%d", number), firstHTTPPort+int(number), firstFrontPort+uint16(number)
	s.logsOfConsul()
	var err error
	s.Wire, err = w.Observer.NewObserver(every, vips...)
	s.NoError(err)
	awaitCalm()
	s.began = time.Now()
	t.Cleanup(s.end)
	s.RestartClient()
	t.Cleanup(func() { t.Log("client:", s.Pinger.Stop()) })
	return s
}

// RestartClient replaces the client by a new one. Before there is an owner, the
// kernel queues some of the requests in its neighbour cache and loses others: those
// say nothing about the program.
func (s *Scene) RestartClient() {
	s.T.Helper()
	if s.Pinger != nil {
		s.Pinger.Stop()
	}
	var err error
	s.Pinger, err = s.Client.NewClient(s.VIP)
	s.NoError(err)
}

// end stops all processes and checks the conditions that every test must meet.
func (s *Scene) end() {
	s.endInstances()
	for _, p := range s.Others {
		_ = p.Kill()
	}
	s.Comes(Soon, s.Addresses.Unbound())
	s.Wire.Stop()
	if stalled := stalls.Stalled(s.began, time.Now()); stalled > time.Second {
		s.T.Logf("the machine stalled for %v of %v", stalled.Round(time.Millisecond), time.Since(s.began).Round(time.Millisecond))
	}
	doubles := s.Wire.Doubles()
	if s.Excused != nil {
		doubles = slices.DeleteFunc(doubles, s.Excused)
	}
	if len(doubles) > 0 {
		assert.Fail(s.T, fmt.Sprintf("expected one answer to every question, saw %d with two, the first %v", len(doubles), doubles[0]))
	}
}

// endInstances stops the instances one after the other, in the reverse order of their
// start. The first one is usually the owner. If all stopped at once, it would wait for a
// successor that has just stopped, as in TestStopAtOnce.
func (s *Scene) endInstances() {
	for _, p := range slices.Backward(s.Instances) {
		if p.Running() {
			_ = p.Signal(syscall.SIGCONT)
			_ = p.Signal(syscall.SIGTERM) // an error says that it has just ended
		}
		if !s.Comes(Soon, Ended(p)) {
			_ = p.Kill()
		}
		assert.NoError(s.T, p.Stuck())
	}
}
