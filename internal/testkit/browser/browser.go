// Package browser is for tests: it opens pages in a headless Chromium.
package browser

import (
	"context"
	"iter"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/needs"
)

// A machine that is busy with other tests may take as long.
const (
	startTimeout = 2 * time.Minute
	waitTimeout  = time.Minute
	waitInterval = 20 * time.Millisecond
)

// Tab is a tab in a browser of its own, until the test ends. Only one goroutine may use it.
type Tab struct {
	t   testing.TB
	ctx context.Context

	mu     sync.Mutex // guards the following field
	errors []string
}

// Open starts a Chromium with an empty profile. Without one, it ends the test as [needs.Program] does.
func Open(t testing.TB) *Tab {
	t.Helper()
	path := needs.Program(t, "chromium")
	options := append(slices.Clone(chromedp.DefaultExecAllocatorOptions[:]), chromedp.ExecPath(path), chromedp.StartTimeout(startTimeout),
		chromedp.Flag("disable-gpu", true), chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true))
	allocator, stop := chromedp.NewExecAllocator(context.Background(), options...)
	t.Cleanup(stop)
	ctx, closeTab := chromedp.NewContext(allocator)
	tab := &Tab{t: t, ctx: ctx}
	console := chromedp.Console(ctx) // starts the browser
	var reader sync.WaitGroup
	reader.Go(func() { tab.note(console) })
	t.Cleanup(func() { closeTab(); reader.Wait() })
	return tab
}

// note keeps what a page complains about, until the tab is closed.
func (b *Tab) note(console iter.Seq2[chromedp.ConsoleMessage, error]) {
	for m, err := range console {
		if err != nil {
			return // the tab is closed, or there is no browser, as the next action says
		}
		// An entry of the browser's own log is a violation of the security policy or a file that
		// is missing, for example.
		if m.IsException() || m.Type == chromedp.ConsoleError || m.Type == chromedp.ConsoleWarning {
			b.mu.Lock()
			b.errors = append(b.errors, m.String()+" "+m.URL)
			b.mu.Unlock()
		}
	}
}

// Errors are the errors and warnings in the console so far.
func (b *Tab) Errors() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.errors)
}

// Do runs actions in the tab, one after the other.
func (b *Tab) Do(actions ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	require.NoError(b.t, chromedp.Do(b.ctx, actions...))
}

// Screenshot returns a picture of the whole page, in PNG, in a window of this width in pixels.
func (b *Tab) Screenshot(width int64) []byte {
	b.t.Helper()
	b.Do(chromedp.EmulateViewport(width, 100))
	picture, err := chromedp.Run(b.ctx, chromedp.FullScreenshot(100))
	require.NoError(b.t, err)
	return picture
}

// Text evaluates a JavaScript expression that is a text.
func (b *Tab) Text(expression string) string {
	b.t.Helper()
	text, err := chromedp.Run(b.ctx, chromedp.Evaluate[string](expression))
	require.NoError(b.t, err, expression)
	return text
}

// WaitFor waits until a JavaScript expression is true.
func (b *Tab) WaitFor(expression string) {
	b.t.Helper()
	require.Eventually(b.t, func() bool {
		is, err := chromedp.Run(b.ctx, chromedp.Evaluate[bool]("Boolean("+expression+")"))
		return err == nil && is
	}, waitTimeout, waitInterval, "the page never had: %s", expression)
}
