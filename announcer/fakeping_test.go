package announcer

import (
	"bytes"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/time/rate"

	"github.com/consul-vip/consul-vip/announcer/internal/frame"
)

// A pingSocket is a ping socket whose stations answer at once, for the addresses that they have. A station's loss
// applies to its ARP alone.
type pingSocket struct {
	in     chan Inbound
	closed chan struct{}
	once   sync.Once

	mu       sync.Mutex // guards all following fields
	stations []*station
	filters  map[*station]pingRule
	pinged   map[netip.Addr]int
	delays   []time.Duration // of the next answers
}

// A pingRule decides whether a station answers a ping for an address that it has, or does not have.
type pingRule func(addr netip.Addr, has bool) bool

func dropAll(netip.Addr, bool) bool          { return false }
func dropVIP(addr netip.Addr, has bool) bool { return has && addr != vip }
func answerAll(netip.Addr, bool) bool        { return true }

// limitTo5 is the rule "limit rate 5/second" of nftables.
func limitTo5() pingRule {
	limit := rate.NewLimiter(5, 5)
	return func(_ netip.Addr, has bool) bool { return has && limit.Allow() }
}

func (p *pingSocket) Receive([]byte) (Inbound, error) {
	select {
	case in := <-p.in:
		return in, nil
	case <-p.closed:
		return Inbound{}, ErrClosed
	}
}

// Poll makes it a polledSocket, as that of the kernel is.
func (p *pingSocket) Poll([]byte) (Inbound, bool) {
	select {
	case in := <-p.in:
		return in, true
	default:
		return Inbound{}, false
	}
}

func (p *pingSocket) Idle() bool { return len(p.in) == 0 }

func (p *pingSocket) Close() error {
	p.once.Do(func() { close(p.closed) })
	return nil
}

func (p *pingSocket) Send(o Outbound) error {
	m, _ := frame.DecodePing(o.Payload)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pinged[m.Destination]++
	for _, s := range p.stations {
		s.mu.Lock()
		reached, has := bytes.Equal(o.To, s.mac) && !s.dead, s.addrs[m.Destination]
		s.mu.Unlock()
		if rule := p.filters[s]; reached && rule != nil {
			has = rule(m.Destination, has)
		}
		if reached && has {
			delay := 20 * time.Microsecond
			if len(p.delays) > 0 {
				delay, p.delays = p.delays[0], p.delays[1:]
			}
			time.AfterFunc(delay, func() {
				p.in <- Inbound{From: s.mac, Payload: frame.Ping{Source: m.Destination, Destination: m.Source, Reply: true}.Encode(frame.PingSequence(o.Payload)), Received: time.Now()}
			})
		}
	}
	return nil
}

// filter sets the rule of a station; nil removes it.
func (p *pingSocket) filter(s *station, rule pingRule) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.filters[s] = rule
}

// holdBack delays the next n answers, so that ARP and later pings overtake them.
func (p *pingSocket) holdBack(n int, d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.delays = slices.Repeat([]time.Duration{d}, n)
}

func (p *pingSocket) count(addr netip.Addr) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.pinged[addr]
}

// pingScene is a scene whose Wire pings, has met the gateway, and knows no loss.
type pingScene struct {
	*scene
	pings *pingSocket
	log   *logBuffer
}

func (s pingScene) warnings() int { return s.log.count("drops or limits ICMP") }

// loseARP sets the probability that an ARP request to a station, or its answer, gets lost.
func (s *station) loseARP(loss float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.loss = loss
}

func inPingScene(t *testing.T, f func(t *testing.T, s pingScene)) {
	t.Helper()
	log := &logBuffer{}
	pings := &pingSocket{filters: map[*station]pingRule{}, pinged: map[netip.Addr]int{}}
	options := func() Options { // channels belong to the bubble that makes them
		pings.in, pings.closed = make(chan Inbound, 1<<12), make(chan struct{})
		return Options{Pings: pings, Logger: hclog.New(&hclog.LoggerOptions{Output: log})}
	}
	inBubbleWith(t, options, func(t *testing.T, w *Wire, sock *fakeSocket) {
		s := arrange(t, w, sock)
		w.neighbors.losses = losses{}
		pings.stations = []*station{s.peer, s.third, s.gateway}
		if err := w.Meet(t.Context(), source, gatewayAddr); err != nil {
			t.Fatal(err)
		}
		sock.forget()
		f(t, pingScene{s, pings, log})
	})
}
