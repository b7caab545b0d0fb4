package services

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// site is a scene with a web server on each host, and agents that check them.
type site struct {
	*scene.Scene
	webs map[*lab.Host]*lab.Process
}

func newSite(in *scene.Scene) site {
	s := site{in, map[*lab.Host]*lab.Process{}}
	for _, h := range s.Servers {
		s.webs[h] = s.Services.Web(h, 200)
	}
	return s
}

// startAgent starts a binary on a host, with more lines for the vip block, and waits until that host is fit.
func (s site) startAgent(h *lab.Host, binary, vip string) {
	s.T.Helper()
	hcl := fmt.Sprintf("socket = %q\n", s.CLI.SocketOf(h)) + s.HCL(scene.Config{VIP: scene.RequireWeb + "\n" + vip}) + s.HTTP.Listening() + scene.CheckWeb
	s.StartAs(h, lab.Command{Args: []string{binary, "agent", "-config=" + s.Configure(h, hcl)}})
	s.Await(fit(s.Scene, h))
}

// crash kills the web servers of some hosts, and waits until their agents have noticed.
func (s site) crash(hosts ...*lab.Host) {
	s.T.Helper()
	for _, h := range hosts {
		s.NoError(s.webs[h].Kill())
	}
	for _, h := range hosts {
		s.Await(notFit(s.Scene, h))
	}
}

// revive starts the web servers of some hosts again, and waits until their checks pass.
func (s site) revive(hosts ...*lab.Host) {
	s.T.Helper()
	for _, h := range hosts {
		s.webs[h] = s.Services.Web(h, 200)
	}
	for _, h := range hosts {
		s.Await(fit(s.Scene, h))
	}
}

// fit is met when a member contends for the address as a fit host.
func fit(s *scene.Scene, h *lab.Host) scene.Condition {
	return scene.Expect(h.Name+" to be fit", func() error {
		contended, err := s.Store.Priorities(h)
		if priority, contends := contended[s.VIP]; err == nil && (!contends || priority >= unfitRank) {
			err = fmt.Errorf("its priorities are %v", contended)
		}
		return err
	})
}

// A page is an answer that the client got.
type page struct {
	at   time.Time
	from string // the host's name
}

// visit lets the client fetch one page after the other. stop returns those that it got.
func (s site) visit() (stop func() []page) { return s.visitAt(s.VIP) }

// visitAt is visit for any address.
func (s site) visitAt(addr netip.Addr) (stop func() []page) {
	const patience = 250 * time.Millisecond
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		// A host of the lab makes one connection at a time, so a lost SYN must not hold up the next request.
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		return s.Client.Dial(ctx, network, address)
	}
	client := http.Client{Timeout: patience, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	ctx, cancel := context.WithCancel(s.T.Context())
	var pages []page
	var visitor sync.WaitGroup
	visitor.Go(func() {
		for lab.Sleep(ctx, 20*time.Millisecond) == nil {
			if response, err := client.Get("http://" + netip.AddrPortFrom(addr, scene.WebPort).String()); err == nil {
				if name, err := io.ReadAll(response.Body); err == nil {
					pages = append(pages, page{time.Now(), string(name)})
				}
				_ = response.Body.Close()
			}
		}
	})
	return func() []page {
		cancel()
		visitor.Wait()
		return pages
	}
}

// noLongGap requires that the client has never waited long for a page, from a time until now.
func (s site) noLongGap(since time.Time, pages []page) {
	s.T.Helper()
	var longest time.Duration
	for _, p := range append(pages, page{at: time.Now()}) {
		longest, since = max(longest, scene.Ran(since, p.at)), p.at
	}
	s.T.Logf("no page for %s", longest)
	s.Less(longest, scene.LongestGap, "time without a page")
}

// hostsOf returns the hosts that have served the pages, in order, with a new entry for each change.
func hostsOf(pages []page) (names []string) {
	for _, p := range pages {
		names = append(names, p.from)
	}
	return slices.Compact(names)
}
