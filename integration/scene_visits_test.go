package integration

// A client of the service behind an address.

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"syscall"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// visits are HTTP requests, each on a new connection.
type visits struct {
	mu               sync.Mutex // guards all following fields
	refused, answers int
	last             time.Time
	gap              time.Duration // the longest between two answers, without the machine's stalls
}

// visit sends a request every 20 ms until stop is called. One that is under way during a move may fail.
func (s *scene) visit(from *lab.Host, url string) (v *visits, stop func()) {
	v = &visits{last: time.Now()}
	client := http.Client{Timeout: slack, Transport: &http.Transport{DisableKeepAlives: true, DialContext: from.Dial}}
	request := func() {
		resp, err := client.Get(url)
		v.mu.Lock()
		defer v.mu.Unlock()
		switch {
		case errors.Is(err, syscall.ECONNREFUSED):
			v.refused++
		case err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK:
			v.answers, v.gap, v.last = v.answers+1, max(v.gap, ran(v.last, time.Now())), time.Now()
		}
	}
	ctx, cancel := context.WithCancel(s.t.Context())
	var all sync.WaitGroup
	all.Go(func() {
		for lab.Sleep(ctx, 20*time.Millisecond) == nil {
			all.Go(request)
		}
		v.mu.Lock()
		defer v.mu.Unlock()
		v.gap = max(v.gap, ran(v.last, time.Now()))
	})
	return v, func() { cancel(); all.Wait() }
}

// answered is met when a request has been answered from now on.
func (v *visits) answered() condition {
	since := time.Now()
	return condition{"an answer to an HTTP request", func() error {
		v.mu.Lock()
		defer v.mu.Unlock()
		if v.answers == 0 || !v.last.After(since) {
			return errors.New("none")
		}
		return nil
	}}
}
