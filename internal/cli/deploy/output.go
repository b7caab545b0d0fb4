package deploy

import (
	"cmp"
	"fmt"
	"io"
	"sync"
	"time"
)

// quietTime is how long the command is silent before it says what it waits for.
const quietTime = 10 * time.Second

// Output is where a run speaks. It ends a long silence by itself, because the run may be stuck in a request.
type Output struct {
	// Progress gets a line for each change, for each host, and for each long wait.
	Progress, Warnings io.Writer

	mu      sync.Mutex  // guards the writers and all following fields
	silence *time.Timer // nil outside a run
	awaited string      // the line for the current wait; empty while that is only a request to Nomad
	told    string      // the last such line that was printed
}

// watchSilence has the waits explained until stop is called.
func (o *Output) watchSilence() (stop func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.silence = time.AfterFunc(quietTime, o.explain)
	return func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.silence.Stop()
		o.silence = nil
	}
}

// waitFor notes what the run is waiting for, in case that takes long.
func (o *Output) waitFor(subject, why string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.awaited = subject + ": " + why
}

func (o *Output) explain() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.silence == nil {
		return
	}
	if line := cmp.Or(o.awaited, "Nomad: it has not answered yet"); line != o.told {
		fmt.Fprintln(o.Progress, "Waiting for", line)
		o.told = line
	}
	o.silence.Reset(quietTime)
}

// say prints a line, which ends the current wait.
func (o *Output) say(format string, args ...any) {
	o.mu.Lock()
	defer o.mu.Unlock()
	fmt.Fprintf(o.Progress, format+"\n", args...)
	o.awaited = ""
	o.told = ""
	if o.silence != nil {
		o.silence.Reset(quietTime)
	}
}

func (o *Output) warn(format string, args ...any) {
	o.mu.Lock()
	defer o.mu.Unlock()
	fmt.Fprintf(o.Warnings, "Warning: "+format+"\n", args...)
}
