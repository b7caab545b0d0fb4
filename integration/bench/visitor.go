package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

const (
	// visitInterval is the time between two requests for a page.
	visitInterval = 10 * time.Millisecond
	// visitTimeout is how long a page may take: as long as the answer to a ping.
	visitTimeout = 100 * time.Millisecond
)

// visitor is a client that fetches pages. Pings do not show a dead service, because its host's kernel answers them.
type visitor struct {
	cancel  context.CancelFunc
	running sync.WaitGroup
	visits  []*visit // in order; only stop reads them
}

// visit is one request for a page.
type visit struct {
	began  time.Time
	served bool
}

// startVisitor calls fetch at each interval until stop is called. A request that hangs does not delay the next.
func startVisitor(fetch func(context.Context) error) *visitor {
	ctx, cancel := context.WithCancel(context.Background())
	v := &visitor{cancel: cancel}
	v.running.Go(func() {
		for lab.Sleep(ctx, visitInterval) == nil {
			one := &visit{began: time.Now()}
			v.visits = append(v.visits, one)
			v.running.Go(func() { one.served = fetch(context.WithoutCancel(ctx)) == nil })
		}
	})
	return v
}

// stop waits for the last requests, and returns each run of requests without a page. It may be called again.
func (v *visitor) stop() (gaps []lab.Gap, open bool) {
	v.cancel()
	v.running.Wait()
	for _, one := range v.visits {
		if open {
			gaps[len(gaps)-1].To = one.began
		} else if !one.served {
			gaps = append(gaps, lab.Gap{From: one.began, To: one.began})
		}
		open = !one.served
		if open {
			gaps[len(gaps)-1].Lost++
		}
	}
	return gaps, open
}

// fetchPage gets a page on a new connection.
func fetchPage(ctx context.Context, from *lab.Host, addr netip.Addr) error {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		// A host of the lab makes one connection at a time, so a lost SYN must not hold up the next request.
		ctx, cancel := context.WithTimeout(ctx, visitInterval)
		defer cancel()
		return from.Dial(ctx, network, address)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr.String(), nil)
	if err != nil {
		return err
	}
	client := http.Client{Timeout: visitTimeout, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("status %s", response.Status)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}
