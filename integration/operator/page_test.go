package operator

import (
	"context"
	"flag"
	"fmt"
	"net"
	"os"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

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
	tab.WaitFor(`document.getElementById("moves").textContent.includes("moved with a pin, by ")`)
	tab.WaitFor(fmt.Sprintf(`[...document.querySelectorAll("#timeline title")].some(t => t.textContent.includes("%s → %s, requested"))`, owner.Name, to.Name))
	s.Empty(tab.Errors())
	takeScreenshot(s, tab)
}

// takeScreenshot writes a picture of the page, if somebody wants it.
func takeScreenshot(s *scene.Scene, tab *browser.Tab) {
	s.T.Helper()
	if *screenshot == "" {
		return
	}
	s.CLI.Succeed(s.Servers[0], "unpin", s.VIP.String()) // some more history
	s.Pass(scene.Calm)
	s.NoError(s.InstanceOn(s.Servers[0]).Kill())
	s.Await(s.Addresses.AllOnOthers(s.Servers[0]))
	s.Pass(2 * scene.Calm)
	s.NoError(os.WriteFile(*screenshot, tab.Screenshot(1280), 0o644))
}
