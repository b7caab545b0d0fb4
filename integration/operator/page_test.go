package operator

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
	"github.com/consul-vip/consul-vip/internal/testkit/browser"
)

// screenshot is the file for a picture of the page, for the documentation.
var screenshot = flag.String("screenshot", "", "TestStatusPage writes a picture of the page to this `file`")

// TestStatusPage looks at the page of a standby while an address moves.
func TestStatusPage(t *testing.T) {
	s := scene.NewOf(t, scene.EveryAddress, scene.Addrs(7, 100, 6)...)
	if *screenshot != "" {
		s.Name = "consul-vip" // the picture shows the prefix
	}
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	c := scene.Config{VIP: scene.RequireWeb}
	for _, h := range s.Servers {
		s.Services.Web(h, 200)
	}
	procs := map[*lab.Host]*lab.Process{}
	for _, h := range []*lab.Host{h1, h2, h3} {
		procs[h] = s.StartFrom(h, s.Configure(h, s.HTTP.Listening()+s.HCL(c)+scene.CheckWeb))
		s.Await(s.Store.MemberOn(h))
	}
	s.Await(s.Addresses.AllBound())
	forward, err := lab.NewForward(func(ctx context.Context) (net.Conn, error) { return h3.Dial(ctx, "tcp", s.HTTP.Address()) })
	s.NoError(err)
	defer func() { s.NoError(forward.Close()) }()

	tab := browser.Open(t)
	tab.Do(chromedp.Navigate("http://" + forward.Address))
	tab.WaitFor(`document.documentElement.dataset.link === "live"`)
	tab.WaitFor(fmt.Sprintf(`document.querySelectorAll("#rows tr").length === %d`, len(s.VIPs)))
	owner := s.Owner()
	shows := func(h *lab.Host) string {
		return fmt.Sprintf(`[...document.querySelectorAll("#rows tr")].some(r => r.querySelector("th").textContent === %q && r.querySelector("td b")?.textContent === %q)`, s.VIP, h.Name)
	}
	tab.WaitFor(shows(owner))
	to := h1
	if owner == h1 {
		to = h2
	}
	s.CLI.Succeed(h1, "move", s.VIP.String(), "-to="+to.Name)
	moved := time.Now()
	tab.WaitFor(shows(to))
	t.Logf("the page shows the move %v after the command", time.Since(moved).Round(time.Millisecond))
	tab.WaitFor(`document.getElementById("moves").textContent.includes("move requested, by ")`)
	tab.WaitFor(fmt.Sprintf(`[...document.querySelectorAll("#timeline title")].some(t => t.textContent.includes("%s → %s, requested"))`, owner.Name, to.Name))
	s.Empty(tab.Errors())
	takeScreenshot(s, tab)
}

// pageHas is met when the page of a host has all of some pieces of HTML.
func pageHas(s *scene.Scene, h *lab.Host, pieces ...string) scene.Condition {
	return scene.Expect(fmt.Sprintf("the page of %s to have %q", h.Name, pieces), func() error {
		_, page, err := s.HTTP.Try(h, "/")
		if err == nil && slices.ContainsFunc(pieces, func(piece string) bool { return !strings.Contains(page, piece) }) {
			err = errors.New(page)
		}
		return err
	})
}

// TestListenerShowsNoWholeSession also takes the lock away with a session of its own, which the owner's reason names.
func TestListenerShowsNoWholeSession(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	h := s.Servers[0]
	s.StartFrom(h, s.Configure(h, s.HTTP.Listening()+s.HCL(scene.Config{VIP: `on_loss = "contend"`})))
	s.Await(s.OwnedBy(h))
	own, consul, key := s.Store.Session(), s.Cluster.Of(h).API, s.Name+"/"+scene.LockKey(s.VIP)
	other, _, err := consul.Session().Create(&api.SessionEntry{TTL: "10m"}, nil)
	s.NoError(err)
	taken, _, _, err := consul.KV().Txn(api.KVTxnOps{{Verb: api.KVDelete, Key: key}, {Verb: api.KVLock, Key: key, Session: other}}, nil)
	s.NoError(err)
	s.True(taken)
	s.Await(pageHas(s, h, "session "+other[:8], "then consul lock or another program got the lock"))
	for _, path := range []string{"/", "/v1/status", "/metrics", "/healthz", "/readyz"} {
		_, body := s.HTTP.Ask(h, path)
		s.NotContains(body, own, path)
		s.NotContains(body, other, path)
	}
	_, body := s.HTTP.Ask(h, "/v1/status")
	s.Contains(body, `"session": "`+other[:8]+`"`)
}

// takeScreenshot writes a picture of the page, if somebody wants it.
func takeScreenshot(s *scene.Scene, tab *browser.Tab) {
	s.T.Helper()
	if *screenshot == "" {
		return
	}
	s.Pass(scene.Calm)
	s.NoError(s.InstanceOn(s.Servers[0]).Kill())
	s.Await(s.Addresses.AllOnOthers(s.Servers[0]))
	s.Pass(2 * scene.Calm)
	s.NoError(os.WriteFile(*screenshot, tab.Screenshot(1280), 0o644))
}
