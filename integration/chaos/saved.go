package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
)

// spoilage is what happens to the saved state between two processes. The zero value leaves it alone.
type spoilage string

const (
	oldState     spoilage = "old"     // it is as an earlier process has left it
	missingState spoilage = "missing" // it is deleted
	damagedState spoilage = "damaged" // it is cut in half
)

var spoilages = []spoilage{oldState, missingState, damagedState}

// savedState is the file in which the processes of a node save their state. It is safe for concurrent use.
type savedState struct {
	dir string

	mu      sync.Mutex // guards the following fields
	next    spoilage   // at the end of the process that runs
	earlier []byte     // what the process before it has left
}

// spoil decides what the next process finds.
func (s *savedState) spoil(how spoilage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.next = how
}

// between is called after the end of a process, and before the start of the next one.
func (s *savedState) between() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	file := filepath.Join(s.dir, "state.json")
	data, err := os.ReadFile(file)
	how, earlier := s.next, s.earlier
	s.next, s.earlier = "", data
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case how == oldState && earlier != nil:
		return os.WriteFile(file, earlier, 0o600)
	case how == missingState:
		return os.Remove(file)
	case how == damagedState:
		return os.WriteFile(file, data[:len(data)/2], 0o600)
	}
	return nil
}
