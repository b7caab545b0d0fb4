package platform

// The visitors of a site, and what becomes of each one's request.

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// visitorsApart makes 20 visitors a second.
const visitorsApart = 50 * time.Millisecond

// outcome is how a request has ended: one of these, a status other than 200, or the text of another error.
type outcome string

const (
	served     outcome = "served"
	wasRefused outcome = "refused"
	wasReset   outcome = "reset"
	hung       outcome = "hung" // until the visitor gave up
)

type request struct {
	outcome      outcome
	page         string
	began, ended time.Time
}

// crowd are visitors who each send one request, on a new connection. Unlike [visits], it accounts for every request.
type crowd struct {
	scene *scene.Scene
	// leaves ends the arrivals, and waits for the requests that are under way.
	leaves func()

	mu       sync.Mutex // guards requests until leaves has returned
	requests []request  // those that have ended
}

// newCrowd sends visitors from the lab's client to a web server's address and port, some time apart, until leaves is called.
func newCrowd(s *scene.Scene, address string, apart time.Duration) *crowd {
	ctx, cancel := context.WithCancel(s.T.Context())
	var all sync.WaitGroup
	c := &crowd{scene: s, leaves: func() { cancel(); all.Wait() }}
	all.Go(func() {
		for lab.Sleep(ctx, apart) == nil {
			all.Go(func() {
				r := c.visit(address)
				c.mu.Lock()
				defer c.mu.Unlock()
				c.requests = append(c.requests, r)
			})
		}
	})
	return c
}

// visit sends one request.
func (c *crowd) visit(address string) request {
	r := request{began: time.Now()}
	var err error
	r.page, err = c.fetch(address, r.began.Add(scene.Slack))
	r.ended = time.Now()
	switch {
	case err == nil:
		r.outcome = served
	case errors.Is(err, syscall.ECONNREFUSED):
		r.outcome = wasRefused
	case errors.Is(err, syscall.ECONNRESET):
		r.outcome = wasReset
	case os.IsTimeout(err):
		r.outcome = hung
	default:
		r.outcome = outcome(err.Error())
	}
	return r
}

// fetch does without http.Client, which writes and reads at the same time, and so may report a reset as another error.
func (c *crowd) fetch(address string, deadline time.Time) (string, error) {
	conn, err := c.scene.Client.Connect(netip.MustParseAddrPort(address))
	if err != nil {
		return "", err
	}
	defer conn.Close()
	_ = conn.SetDeadline(deadline) // fails only on a closed connection
	if _, err := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: "+address+"\r\n\r\n"); err != nil {
		return "", err
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return "", errors.New(resp.Status)
	}
	page, err := io.ReadAll(resp.Body)
	return string(page), err
}

// gets is met when a visitor who arrives from now on has been served a page with this text.
func (c *crowd) gets(text string) scene.Condition {
	since := time.Now()
	return scene.Expect(fmt.Sprintf("a visitor to get a page with %q", text), func() error {
		c.mu.Lock()
		defer c.mu.Unlock()
		if slices.ContainsFunc(c.requests, func(r request) bool {
			return r.outcome == served && r.began.After(since) && strings.Contains(r.page, text)
		}) {
			return nil
		}
		return errors.New(summary(c.requests))
	})
}

// suffersOnly ends the visits, and requires that every request was served or has one of these outcomes. It returns the
// requests that were not served.
func (c *crowd) suffersOnly(allowed ...outcome) (failed []request) {
	c.scene.T.Helper()
	c.leaves()
	c.scene.T.Log("visitors:", summary(c.requests))
	for _, r := range c.requests {
		if r.outcome == served {
			continue
		}
		if !slices.Contains(allowed, r.outcome) {
			// An error can follow from a stall in the seconds before the request, such as those of a shutdown_delay.
			c.scene.Missed(fmt.Sprintf("no request that ends as %q (saw %s)", r.outcome, summary(c.requests)), r.ended.Add(-scene.Slack), r.ended)
		}
		failed = append(failed, r)
	}
	return failed
}

// suffersOneMove ends the visits, and requires that every request was served, except the one that may have been open at a move. Without
// reset_connections, that request is reset if its visitor sends another packet, and hangs if the visitor only waits for the page.
func (c *crowd) suffersOneMove() {
	c.scene.T.Helper()
	if failed := c.suffersOnly(wasReset, hung); len(failed) > 1 {
		last := failed[len(failed)-1]
		c.scene.Missed(fmt.Sprintf("one broken request at most (saw %s)", summary(c.requests)), last.began.Add(-scene.Slack), last.began)
	}
}

// summary counts the requests of each outcome, and says how long they took.
func summary(requests []request) string {
	byOutcome := make(map[outcome][]request)
	for _, r := range requests {
		byOutcome[r.outcome] = append(byOutcome[r.outcome], r)
	}
	var parts []string
	for o, same := range byOutcome {
		first, last, longest := same[0].began, same[0].began, time.Duration(0)
		for _, r := range same {
			if r.began.Before(first) {
				first = r.began
			}
			if r.began.After(last) {
				last = r.began
			}
			longest = max(longest, r.ended.Sub(r.began))
		}
		parts = append(parts, fmt.Sprintf("%d %s (sent within %v, the longest took %v)",
			len(same), o, last.Sub(first).Round(time.Millisecond), longest.Round(time.Millisecond)))
	}
	slices.Sort(parts)
	return fmt.Sprintf("%d requests: %s", len(requests), strings.Join(parts, ", "))
}
