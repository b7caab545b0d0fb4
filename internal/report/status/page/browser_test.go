package page

import (
	"fmt"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/internal/report/history"
	"github.com/consul-vip/consul-vip/internal/report/status"
	"github.com/consul-vip/consul-vip/internal/testkit/browser"
)

// serve answers requests at an address, as an agent does.
func serve(t *testing.T, h http.Handler, addr string) *http.Server {
	t.Helper()
	l, err := net.Listen("tcp", addr)
	require.NoError(t, err)
	server := &http.Server{Addr: l.Addr().String(), Handler: h}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { _ = server.Close() })
	return server
}

const live = `document.documentElement.dataset.link === "live"`

// TestOpenPage looks at a page while the cluster changes, and filters it. A proxy serves it below
// a path.
func TestOpenPage(t *testing.T) {
	tab := browser.Open(t)
	source := newFakeSource(healthy(30))
	proxy := http.StripPrefix("/hosts/h1", newMux(source))
	tab.Do(chromedp.Navigate("http://" + serve(t, proxy, "127.0.0.1:0").Addr + "/hosts/h1/"))
	tab.WaitFor(live)

	source.move(7, "h9")
	tab.WaitFor(`document.querySelector("#v4-0a4d0008 td b").textContent === "h9"`)
	tab.WaitFor(`document.querySelector("#moves tbody").textContent.includes("h9")`)

	const shown = `[...document.querySelectorAll("#rows tr:not([hidden]) th")].map(th => th.textContent).join(" ")`
	tab.Do(chromedp.SendKeys(chromedp.CSS("#filter"), "H3 10.77.0.2"))
	tab.WaitFor(shown + ` === "10.77.0.2 10.77.0.20 10.77.0.21 10.77.0.22 10.77.0.23 10.77.0.24 10.77.0.25 10.77.0.26 10.77.0.27 10.77.0.28 10.77.0.29"`)
	require.Equal(t, "11 shown", tab.Text(`document.getElementById("matches").textContent`))
	require.Equal(t, "?q=H3+10.77.0.2", tab.Text("location.search"))

	v, _ := source.view.Get()
	changed := *v
	changed.Addresses = append([]Address(nil), v.Addresses[1:]...)
	changed.Addresses[26].Problem = true
	local := *v.Local
	local.Addresses = nil
	changed.Local = &local
	source.view.Set(&changed)
	tab.WaitFor(shown + `.startsWith("10.77.0.28 10.77.0.2 ")`) // a problem has come first
	tab.WaitFor(`document.querySelectorAll("#rows tr").length === 29`)
	require.Empty(t, tab.Errors())
}

// TestTimelineOnAPhone has names that fit their bars only on a wide screen.
func TestTimelineOnAPhone(t *testing.T) {
	v := healthy(1)
	for i := range 6 {
		v.Events = append(v.Events, history.Event{
			Time: time.Now().Add(-time.Duration(i+1) * time.Hour), Addresses: []string{"10.77.0.1"}, Cause: cause.Drain,
			From: fmt.Sprint("frontend-0", i+1), To: fmt.Sprint("frontend-0", i),
		})
	}
	tab := browser.Open(t)
	tab.Do(chromedp.EmulateViewport(360, 740), chromedp.Navigate("http://"+serve(t, newMux(newFakeSource(v)), "127.0.0.1:0").Addr))
	tab.WaitFor(live)
	// Only a name that takes the pointer can be found by its position.
	require.Equal(t, "1", tab.Text(`{
		const names = [...document.querySelectorAll("#timeline text")]
		names.forEach(n => n.style.pointerEvents = "all")
		names[0].scrollIntoView({block: "center"})
		const y = names[0].getBoundingClientRect().y + 5
		String(Math.max(...Array.from({length: innerWidth}, (_, x) => document.elementsFromPoint(x, y).filter(e => names.includes(e)).length)))
	}`), "the most names at one point")
	require.Equal(t, "0", tab.Text(`String(document.documentElement.scrollWidth - document.documentElement.clientWidth)`), "pixels beyond the screen")
}

// TestLostConnection restarts the agent of an open page.
func TestLostConnection(t *testing.T) {
	tab := browser.Open(t)
	source := newFakeSource(healthy(10))
	server := serve(t, newMux(source), "127.0.0.1:0")
	tab.Do(chromedp.Navigate("http://" + server.Addr))
	tab.WaitFor(live)

	require.NoError(t, server.Close())
	tab.WaitFor(`document.getElementById("link").textContent.startsWith("Connection lost: this is the state of 20")`)
	source.move(3, "h9")
	serve(t, newMux(source), server.Addr)
	tab.WaitFor(live)
	require.Equal(t, "h9", tab.Text(`document.querySelector("#v4-0a4d0004 td b").textContent`))
}

// TestTooManyPages has a page without a stream load itself again.
func TestTooManyPages(t *testing.T) {
	tab := browser.Open(t)
	source := newFakeSource(healthy(10))
	mux := http.NewServeMux()
	mux.Handle("/", newMux(source))
	mux.HandleFunc("/events", func(w http.ResponseWriter, _ *http.Request) { status.Unavailable(w, "too many") })
	tab.Do(chromedp.Navigate("http://" + serve(t, mux, "127.0.0.1:0").Addr))
	tab.WaitFor(`document.getElementById("link").textContent.startsWith("loaded every 5 s")`)
	source.move(3, "h9")
	tab.WaitFor(`document.querySelector("#v4-0a4d0004 td b").textContent === "h9"`)
}
