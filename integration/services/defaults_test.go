package services

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// A slowSite is a web server whose answers take as long as the test says.
type slowSite struct {
	http.Server
	delay atomic.Int64 // a time.Duration
	once  atomic.Int64 // a time.Duration that only the next answer takes longer
}

func startSlowSite(s *scene.Scene, h *lab.Host) *slowSite {
	s.T.Helper()
	listener, err := h.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", scene.WebPort))
	s.NoError(err)
	site := &slowSite{}
	site.Handler = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		time.Sleep(time.Duration(site.delay.Load() + site.once.Swap(0)))
	})
	go func() { _ = site.Serve(listener) }() // until Close
	s.T.Cleanup(func() { s.NoError(site.Close()) })
	return site
}

// TestBareHTTPCheck has a check without timings bear a single slow request and a busy site, and notice its crash in the next run.
func TestBareHTTPCheck(t *testing.T) {
	const (
		busy, crashWithin = 1200 * time.Millisecond, 1300 * time.Millisecond
		notFit            = "a service is not fit"
	)
	scene.Tries(t, func(t *testing.T) {
		s := scene.New(t)
		h1 := s.Servers[0]
		site := startSlowSite(s, h1)
		for _, h := range s.Servers[1:] {
			startSlowSite(s, h)
		}
		startServices(s, fmt.Sprintf(`check "web" { http = "http://127.0.0.1:%d/" }`, scene.WebPort), scene.RequireWeb)
		owner := s.InstanceOn(h1)

		site.once.Store(int64(2 * time.Second))
		s.Pass(4 * time.Second)
		site.delay.Store(int64(busy))
		s.Pass(4 * busy)
		site.delay.Store(0)
		s.Pass(busy)
		for _, verdict := range scene.Logged(owner, notFit) {
			s.Missed("the answer of the busy site", verdict.Time().Add(-busy), verdict.Time())
		}
		s.Owns(h1)

		crashed := time.Now()
		s.NoError(site.Close())
		s.Traffic.Seen(h1, s.TakenOver(h1))
		noticed := scene.Logged(owner, notFit)[0].Time()
		t.Logf("unfit %v after the crash", noticed.Sub(crashed))
		s.Less(scene.Ran(crashed, noticed), crashWithin, "time until the check fails")
	})
}

// TestRestartsInTurn stops the second host's web server as soon as the first one answers again. The address returns with that
// host's next check.
func TestRestartsInTurn(t *testing.T) {
	scene.Tries(t, func(t *testing.T) {
		s := newSite(scene.New(t))
		h1, h2 := s.Servers[0], s.Servers[1]
		s.startAgent(h1, s.ConsulVIP, "")
		s.Await(served(s.Scene, h1))
		s.startAgent(h2, s.ConsulVIP, "")
		s.crash(h1)
		s.Await(served(s.Scene, h2))

		s.webs[h1] = s.Services.Web(h1, 200)
		s.NoError(s.webs[h2].Kill())
		stopped, stop := time.Now(), s.visit()
		s.Await(served(s.Scene, h1))
		s.Pass(time.Second)
		pages := stop()
		s.NotEmpty(pages)
		t.Logf("no page for %s", pages[0].at.Sub(stopped))
		s.Less(scene.Ran(stopped, pages[0].at), 1800*time.Millisecond, "time without a page") // three runs take 2 s or more
	})
}
