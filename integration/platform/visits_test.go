package platform

// A client of the service behind an address.

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
	"syscall"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// visits are HTTP requests, each on a new connection.
type visits struct {
	mu               sync.Mutex // guards all following fields
	refused, answers int
	last             time.Time
	gap              time.Duration // the longest between two answers, without the machine's stalls
}

// visit sends a request every 20 ms until stop is called. One that is under way during a move may fail.
func visit(s *scene.Scene, from *lab.Host, url string) (v *visits, stop func()) {
	v = &visits{last: time.Now()}
	// A host dials one connection at a time, so one whose first packet is lost must not hold up the others for a second.
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		defer cancel()
		return from.Dial(ctx, network, address)
	}
	client := http.Client{Timeout: scene.Slack, Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}
	request := func() {
		resp, err := client.Get(url)
		v.mu.Lock()
		defer v.mu.Unlock()
		switch {
		case errors.Is(err, syscall.ECONNREFUSED):
			v.refused++
		case err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK:
			v.answers, v.gap, v.last = v.answers+1, max(v.gap, scene.Ran(v.last, time.Now())), time.Now()
		}
	}
	ctx, cancel := context.WithCancel(s.T.Context())
	var all sync.WaitGroup
	all.Go(func() {
		for lab.Sleep(ctx, 20*time.Millisecond) == nil {
			all.Go(request)
		}
		v.mu.Lock()
		defer v.mu.Unlock()
		v.gap = max(v.gap, scene.Ran(v.last, time.Now()))
	})
	return v, func() { cancel(); all.Wait() }
}

// answered is met when a request has been answered from now on.
func (v *visits) answered() scene.Condition {
	since := time.Now()
	return scene.Expect("an answer to an HTTP request", func() error {
		v.mu.Lock()
		defer v.mu.Unlock()
		if v.answers == 0 || !v.last.After(since) {
			return errors.New("none")
		}
		return nil
	})
}
