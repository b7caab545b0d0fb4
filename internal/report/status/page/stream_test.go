package page

import (
	"bufio"
	"context"
	"errors"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/pipes"
)

// site is a server with a page and a client of it.
type site struct {
	t      *testing.T
	source *fakeSource
	client *http.Client
}

// inSite runs a test in a bubble, against a server whose timeouts are shorter than a stream.
func inSite(t *testing.T, v *View, test func(s *site)) {
	synctest.Test(t, func(t *testing.T) {
		l := pipes.Listen(0)
		transport := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
			return l.Dial(), nil
		}}
		source := newFakeSource(v)
		server := &http.Server{Handler: newMux(source), ReadTimeout: 2 * time.Second, WriteTimeout: 2 * time.Second}
		go func() { _ = server.Serve(l) }()
		test(&site{t, source, &http.Client{Transport: transport}})
		require.NoError(t, server.Close())
		transport.CloseIdleConnections()
		synctest.Wait()
	})
}

// stream is an open stream of events.
type stream struct {
	t     *testing.T
	close func() error
	lines *bufio.Scanner
}

func (s *site) open(from string) *stream {
	s.t.Helper()
	answer, err := s.client.Get("http://agent/events?from=" + from)
	require.NoError(s.t, err)
	require.Equal(s.t, http.StatusOK, answer.StatusCode)
	require.Equal(s.t, "text/event-stream", answer.Header.Get("Content-Type"))
	lines := bufio.NewScanner(answer.Body)
	lines.Buffer(nil, 1<<20)
	return &stream{s.t, answer.Body.Close, lines}
}

// next reads an edition: the data of its messages by their names.
func (s *stream) next() map[string][]string {
	s.t.Helper()
	messages, name := map[string][]string{}, ""
	for s.lines.Scan() {
		key, value, _ := strings.Cut(s.lines.Text(), ": ")
		switch {
		case key == "event":
			name = value
		case key == "data":
			messages[name] = append(messages[name], value)
		case key == "" && name == "edition":
			return messages
		}
	}
	require.Fail(s.t, "the stream has ended", "%v", s.lines.Err())
	return nil
}

func TestStream(t *testing.T) {
	inSite(t, healthy(100), func(s *site) {
		events := s.open("")
		first := events.next()
		require.Len(t, first["rows"], 100)
		require.Len(t, first["sections"], 9)
		require.Len(t, strings.Fields(first["present"][0]), 100)

		began := time.Now()
		for range 10 {
			next := events.next()
			require.Len(t, next["sections"], 1, "the clock")
			require.Empty(t, next["rows"])
		}
		require.Equal(t, 10*time.Second, time.Since(began), "the stream outlives the timeouts of the server")

		time.Sleep(700 * time.Millisecond)
		s.source.move(3, "h9")
		began = time.Now()
		next := events.next()
		require.Zero(t, time.Since(began), "a change is sent at once")
		require.Len(t, next["rows"], 1)
		require.Contains(t, next["rows"][0], "<b>h9</b>")
		require.Empty(t, next["present"])

		s.source.move(4, "h9")
		s.source.move(5, "h9")
		require.Len(t, events.next()["rows"], 2)
		require.Equal(t, shortestEdition, time.Since(began), "changes soon after are sent together")
		require.NoError(t, events.close())
	})
}

// TestStreamGoesOn follows what changed since a page was loaded.
func TestStreamGoesOn(t *testing.T) {
	inSite(t, healthy(100), func(s *site) {
		events := s.open("")
		version := events.next()["edition"][0]
		require.NoError(t, events.close())
		s.source.move(3, "h9")
		time.Sleep(time.Hour)

		events = s.open(version)
		next := events.next()
		require.Len(t, next["rows"], 1)
		require.Empty(t, next["present"])
		require.NoError(t, events.close())

		events = s.open("another-process.1")
		require.Len(t, events.next()["rows"], 100)
		require.NoError(t, events.close())
	})
}

// TestNothingIsDoneWhileNobodyWatches counts the views of several streams and of none.
func TestNothingIsDoneWhileNobodyWatches(t *testing.T) {
	inSite(t, healthy(10), func(s *site) {
		time.Sleep(time.Hour)
		require.Zero(t, s.source.count())
		var all []*stream
		for range 5 {
			all = append(all, s.open(""))
			all[len(all)-1].next()
		}
		for range 3 {
			for _, events := range all {
				events.next()
			}
		}
		require.Equal(t, 4, s.source.count(), "all streams share the views")
		for _, events := range all {
			require.NoError(t, events.close())
		}
		time.Sleep(2 * longestEdition)
		before := s.source.count()
		time.Sleep(time.Hour)
		require.Equal(t, before, s.source.count())
	})
}

func TestLimitOfStreams(t *testing.T) {
	inSite(t, healthy(1), func(s *site) {
		var all []*stream
		for range maxStreams {
			all = append(all, s.open(""))
			all[len(all)-1].next()
		}
		answer, err := s.client.Get("http://agent/events")
		require.NoError(t, err)
		require.NoError(t, answer.Body.Close())
		require.Equal(t, http.StatusServiceUnavailable, answer.StatusCode)
		require.Equal(t, "5", answer.Header.Get("Retry-After"))

		answer, err = s.client.Get("http://agent/")
		require.NoError(t, err)
		require.NoError(t, answer.Body.Close())
		require.Equal(t, http.StatusOK, answer.StatusCode, "the page itself is there")

		require.NoError(t, all[0].close())
		time.Sleep(2 * longestEdition)
		all[0] = s.open("")
		for _, events := range all {
			require.NoError(t, events.close())
		}
	})
}

// TestSlowClient has a client that reads nothing, beside one that does.
func TestSlowClient(t *testing.T) {
	inSite(t, healthy(500), func(s *site) {
		slow, events := s.open(""), s.open("")
		for range 20 {
			began := time.Now()
			events.next()
			require.LessOrEqual(t, time.Since(began), longestEdition)
		}
		for slow.lines.Scan() { // what was on its way
		}
		require.Error(t, slow.lines.Err(), "the server has closed the connection")
		require.NoError(t, events.close())
	})
}

// TestStreamEndsWithoutViews has no page that looks current and is not.
func TestStreamEndsWithoutViews(t *testing.T) {
	inSite(t, healthy(1), func(s *site) {
		events := s.open("")
		events.next()
		s.source.fail(errors.New("the agent is ending"))
		require.False(t, events.lines.Scan())
	})
}

// TestStuckSource does not keep requests longer than they wait for a view.
func TestStuckSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newEditions(stuckSource{}, hclog.NewNullLogger())
		began := time.Now()
		results := make(chan error)
		for range 10 {
			go func() {
				_, err := all.recent(t.Context())
				results <- err
			}()
		}
		for range 10 {
			require.ErrorIs(t, <-results, context.DeadlineExceeded)
		}
		require.Equal(t, viewTimeout, time.Since(began))
	})
}

// stuckSource has no view.
type stuckSource struct{}

func (stuckSource) Changed() <-chan struct{} { return nil }
func (stuckSource) View(ctx context.Context) (*View, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// The answer to HEAD ends. The next request on the connection has to wait for that.
func TestHeadOfEvents(t *testing.T) {
	inSite(t, healthy(1), func(s *site) {
		s.client.Timeout = time.Minute
		for range 2 {
			answer, err := s.client.Head("http://agent/events")
			require.NoError(t, err)
			require.NoError(t, answer.Body.Close())
		}
	})
}

// Only the first event of a stream takes a turn, so that more than two pages can follow an agent.
func TestTwoWholePagesAtATime(t *testing.T) {
	for path, other := range map[string]string{"/": "/events", "/events": "/"} {
		inSite(t, healthy(500), func(s *site) {
			ask := func(path string) int { // and read nothing
				answer, err := s.client.Get("http://agent" + path)
				require.NoError(t, err)
				s.t.Cleanup(func() { _ = answer.Body.Close() })
				return answer.StatusCode
			}
			began := time.Now()
			codes := []int{ask(path), ask(path), ask(other), ask(path)}
			require.Equal(t, []int{http.StatusOK, http.StatusOK, http.StatusOK, http.StatusServiceUnavailable}, codes, path)
			require.Equal(t, time.Second, time.Since(began), path)
		})
	}
}
