package page

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/consul-vip/consul-vip/internal/lib/clock"
	"github.com/consul-vip/consul-vip/internal/lib/failurelog"
)

const (
	// shortestEdition limits the rate of editions during a burst of changes. People do not read faster.
	shortestEdition = 500 * time.Millisecond
	// longestEdition is the maximum age of an edition: the page shows seconds, such as those to the hold deadline.
	longestEdition = time.Second
	// viewTimeout limits the wait for a view. An agent answers within milliseconds unless it is stuck.
	viewTimeout = 2 * time.Second
)

// edition is the page at one moment. It is immutable, and all requests share it.
type edition struct {
	number  uint64 // counts from 1
	made    time.Time
	changed <-chan struct{} // closes when the next one may show another state of the cluster

	node     string  // this host's name, for the title
	sections []piece // in the order of sectionsOf
	rows     []piece // of the addresses: problems first, then by address
	removed  uint64  // the last edition that removed a row
}

// piece is a part of the page that is sent again only when it has changed.
type piece struct {
	id    string // of the element
	data  any    // what it shows
	order string // the place of a row among the others
	html  string // in one line
	since uint64 // the edition in which it last changed
}

// editions makes an edition when a request needs one. It is safe for concurrent use.
type editions struct {
	source   Source
	failures *failurelog.Log
	process  string // a unique ID: the edition numbers of other processes mean nothing here

	sem  chan struct{} // a semaphore that guards the following field
	last *edition      // nil before the first
}

func newEditions(s Source, log hclog.Logger) *editions {
	return &editions{
		source: s, failures: failurelog.New(log, "making the status page"),
		process: strconv.FormatInt(time.Now().UnixNano(), 36), sem: make(chan struct{}, 1),
	}
}

// recent returns an edition that is newer than shortestEdition.
func (s *editions) recent(ctx context.Context) (*edition, error) {
	return s.get(ctx, func(last *edition) bool { return time.Since(last.made) < shortestEdition })
}

// after returns an edition that is newer than e. Requests that follow the same edition share the next one.
func (s *editions) after(ctx context.Context, e *edition) (*edition, error) {
	return s.get(ctx, func(last *edition) bool { return last.number > e.number })
}

// get returns the last edition if usable accepts it, or else a new one.
func (s *editions) get(ctx context.Context, usable func(*edition) bool) (*edition, error) {
	ctx, cancel := context.WithTimeout(ctx, viewTimeout)
	defer cancel()
	select {
	case s.sem <- struct{}{}:
		defer func() { <-s.sem }()
	case <-ctx.Done():
		return nil, fmt.Errorf("the agent is busy: %w", context.Cause(ctx))
	}
	if s.last != nil && usable(s.last) {
		return s.last, nil
	}
	changed := s.source.Changed() // before the view, so that no change is missed
	view, err := s.source.View(ctx)
	if ctx.Err() != context.Canceled { // else the client has gone
		s.failures.Record(err)
	}
	if err != nil {
		return nil, err
	}
	s.last = s.last.next(view)
	s.last.changed = changed
	return s.last, nil
}

// version names an edition of this process.
func (s *editions) version(e *edition) string {
	return s.process + "." + strconv.FormatUint(e.number, 10)
}

// numberOf returns the edition number in a version, or 0 if the version is not of this process.
func (s *editions) numberOf(version string) uint64 {
	process, text, _ := strings.Cut(version, ".")
	number, err := strconv.ParseUint(text, 10, 64)
	if err != nil || process != s.process {
		return 0
	}
	return number
}

// outlive waits until the next edition is due, and reports whether ctx is still running.
func (e *edition) outlive(ctx context.Context) bool {
	select {
	case <-e.changed:
	case <-time.After(time.Until(e.made.Add(longestEdition))):
	case <-ctx.Done():
		return false
	}
	return clock.Sleep(ctx, time.Until(e.made.Add(shortestEdition)))
}
