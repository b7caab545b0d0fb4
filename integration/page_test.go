package integration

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
	"github.com/consul-vip/consul-vip/internal/testkit/browser"
)

// screenshot is the file for a picture of the page, for the documentation.
var screenshot = flag.String("screenshot", "", "TestStatusPage writes a picture of the page to this `file`")

// TestStatusPage looks at the page of a standby while an address moves.
func TestStatusPage(t *testing.T) {
	s := newSceneOf(t, everyAddress, addrs(7, 100, 6)...)
	if *screenshot != "" {
		s.name = "consul-vip" // the picture shows the prefix
	}
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	c := config{vip: requireWeb}
	for _, h := range s.Servers {
		s.web(h, 200)
	}
	procs := map[*lab.Host]*lab.Process{}
	for _, h := range []*lab.Host{h1, h2, h3} {
		procs[h] = s.startFrom(h, s.configure(h, s.listening()+s.hcl(c)+checkWeb))
		s.await(s.memberOn(h))
	}
	s.await(s.allBound())
	forward, err := lab.NewForward(func(ctx context.Context) (net.Conn, error) { return h3.Dial(ctx, "tcp", s.httpAddress()) })
	s.NoError(err)
	defer func() { s.NoError(forward.Close()) }()

	tab := browser.Open(t)
	tab.Do(chromedp.Navigate("http://" + forward.Address))
	tab.WaitFor(`document.documentElement.dataset.link === "live"`)
	tab.WaitFor(fmt.Sprintf(`document.querySelectorAll("#rows tr").length === %d`, len(s.vips)))
	owner := s.owner()
	shows := func(h *lab.Host) string {
		return fmt.Sprintf(`[...document.querySelectorAll("#rows tr")].some(r => r.querySelector("th").textContent === %q && r.querySelector("td b")?.textContent === %q)`, s.vip, h.Name)
	}
	tab.WaitFor(shows(owner))
	to := h1
	if owner == h1 {
		to = h2
	}
	s.succeed(h1, "move", s.vip.String(), "-to="+to.Name)
	moved := time.Now()
	tab.WaitFor(shows(to))
	t.Logf("the page shows the move %v after the command", time.Since(moved).Round(time.Millisecond))
	tab.WaitFor(`document.getElementById("moves").textContent.includes("moved with a pin, by ")`)
	tab.WaitFor(fmt.Sprintf(`[...document.querySelectorAll("#timeline title")].some(t => t.textContent.includes("%s → %s, requested"))`, owner.Name, to.Name))
	s.Empty(tab.Errors())
	s.takeScreenshot(tab)
}

// takeScreenshot writes a picture of the page, if somebody wants it.
func (s *scene) takeScreenshot(tab *browser.Tab) {
	s.t.Helper()
	if *screenshot == "" {
		return
	}
	s.succeed(s.Servers[0], "unpin", s.vip.String()) // some more history
	s.pass(calm)
	s.NoError(s.instanceOn(s.Servers[0]).Kill())
	s.await(s.allOnOthers(s.Servers[0]))
	s.pass(2 * calm)
	s.NoError(os.WriteFile(*screenshot, tab.Screenshot(1280), 0o644))
}
