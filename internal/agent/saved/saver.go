package saved

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/singleflight"

	"github.com/consul-vip/consul-vip/internal/lib/failurelog"
	"github.com/consul-vip/consul-vip/internal/lib/latest"
	"github.com/consul-vip/consul-vip/internal/lib/textfile"
)

const (
	// A write comes settle after a change, so that a takeover is over by then. The saver then pauses for a multiple of the
	// write's duration, so that thousands of moving addresses do not keep a processor busy.
	settle      = 100 * time.Millisecond
	restFactor  = 20
	longestRest = 2 * time.Second
	// rewrite keeps the file from getting old, and retry follows a write that has failed.
	rewrite = time.Hour
	retry   = time.Minute
	// lastWrite is how long a process that ends waits for the disk.
	lastWrite = time.Second
)

// A Saver reads the file once, and then keeps it up to date. Its methods are safe for concurrent use.
type Saver struct {
	disk     Disk
	log      hclog.Logger
	failures *failurelog.Log
	failed   latest.Latest[error] // the result of the last write
	checking singleflight.Group

	loaded   latest.Latest[*loaded]
	known    latest.Latest[Knowledge]
	changed  latest.Wake // set after known
	restarts chan restart

	state State // as last saved; owned by the goroutine of Run
}

type loaded struct {
	state *State
	err   error
}

// restart asks for the last write before a planned restart.
type restart struct {
	left    []netip.Addr
	written chan error
}

// NewSaver returns a Saver that does nothing before Run.
func NewSaver(d Disk, log hclog.Logger) *Saver {
	return &Saver{disk: d, log: log, failures: failurelog.New(log, "saving the state"), changed: latest.NewWake(), restarts: make(chan restart)}
}

// Set replaces what is to be saved.
func (s *Saver) Set(k Knowledge) {
	before, _ := s.known.Get()
	if k.Keys != before.Keys || k.Node != before.Node || !maps.Equal(k.Checks, before.Checks) ||
		!maps.Equal(k.Definitions, before.Definitions) || !reflect.DeepEqual(k.Instances, before.Instances) {
		s.known.Set(k)
		s.changed.Set()
	}
}

// Previous returns what the previous process has saved, as far as it still holds, or why there is nothing.
func (s *Saver) Previous(ctx context.Context) (*State, error) {
	for {
		l, changed := s.loaded.Get()
		if l != nil {
			return l.state, l.err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// AnnounceRestart saves at once that the process is about to end for a planned restart: see [State].Left.
func (s *Saver) AnnounceRestart(ctx context.Context, left []netip.Addr) error {
	r := restart{left, make(chan error, 1)}
	for requests := s.restarts; ; requests = nil {
		select {
		case requests <- r:
		case err := <-r.written:
			return err
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// Run loads the file, and writes it after each change until ctx ends. It does not wait long for a disk that hangs.
func (s *Saver) Run(ctx context.Context, at Start) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.state.Prefix = at.Prefix
		previous, err := s.load(at)
		s.loaded.Set(&loaded{previous, err})
		s.follow(ctx)
	}()
	<-ctx.Done()
	select {
	case <-done:
	case <-time.After(lastWrite):
	}
}

// load reads the file and writes it back. If that fails, it has missed earlier changes too, and cannot count crashes.
func (s *Saver) load(at Start) (*State, error) {
	data, err := s.disk.Read()
	if _, huge := errors.AsType[*textfile.SizeError](err); huge {
		s.log.Warn("ignoring the saved state", "error", err)
	}
	if err != nil {
		return nil, err
	}
	previous, err := decode(data)
	if err != nil {
		return nil, err
	}
	if err := previous.check(at); err != nil {
		return nil, err
	}
	previous = previous.after(at, s.disk.Boot())
	counted := *previous
	counted.Left = nil
	counted.Restarted = time.Time{}
	s.state.Adoptions = previous.Adoptions
	if err := s.write(&counted); err != nil {
		return nil, fmt.Errorf("it cannot be rewritten: %w", err)
	}
	return previous, nil
}

// follow saves what is set.
func (s *Saver) follow(ctx context.Context) {
	due := time.NewTimer(rewrite)
	defer due.Stop()
	changed := s.changed
	pause := settle
	for {
		select {
		case <-changed:
			changed = nil
			due.Reset(pause)
		case <-due.C:
			began := time.Now()
			s.changed.Clear()
			err := s.save()
			changed = s.changed
			pause = settle + min(restFactor*time.Since(began), longestRest)
			if err != nil {
				due.Reset(retry)
			} else {
				due.Reset(rewrite)
			}
		case r := <-s.restarts:
			s.state.Left = r.left
			s.state.Restarted = time.Now()
			r.written <- s.save()
		case <-ctx.Done():
			if changed == nil || len(changed) > 0 || s.state.Left != nil {
				s.state.Left = nil // a restart that comes this far has turned into a stop
				_ = s.save()       // write has logged it
			}
			return
		}
	}
}

var errNothingKnown = errors.New("this host has not been a member yet")

func (s *Saver) save() error {
	s.state.Knowledge, _ = s.known.Get()
	if s.state.Keys == nil {
		return errNothingKnown
	}
	s.state.Boot = s.disk.Boot()
	s.state.learned = time.Time{}
	if l, _ := s.loaded.Get(); l.state != nil && l.state.Keys == s.state.Keys { // Consul has not answered this process
		s.state.learned = l.state.learned
	}
	return s.write(&s.state)
}

func (s *Saver) write(state *State) error {
	state.Written = time.Now()
	data, err := state.encode()
	if err == nil {
		err = s.disk.Write(data)
	}
	s.failures.Record(err)
	s.failed.Set(err)
	return err
}
