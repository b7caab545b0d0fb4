package main

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// stopLimit is how long an instance may take to stop: 4 s, and what a busy machine may
// add.
const stopLimit = 7 * time.Second

// restartWait is how long an instance that is told to restart waits for Consul, before it stops instead.
const restartWait = 3 * time.Second

// Documented exit codes of consul-vip.
const (
	exitOK       = 0
	exitFailure  = 1
	exitLost     = 4
	exitConflict = 5
	exitKilled   = -1 // no code of its own
)

// checkExit returns what is wrong with the end of a process that had this output.
func checkExit(e lab.Exit, output string) []string {
	if e.Stuck != nil {
		return []string{e.Stuck.Error()}
	}
	var problems []string
	wrong := func(format string, args ...any) { problems = append(problems, fmt.Sprintf(format, args...)) }
	for _, sign := range []string{"WARNING: DATA RACE", "panic:", "fatal error:"} {
		if strings.Contains(output, sign) {
			wrong("its output has %q", sign)
		}
	}
	told := !e.Signalled.IsZero()
	switch e.Code {
	case exitOK:
		if !told {
			wrong("no signal told it to stop")
		}
	case exitLost, exitConflict:
	case exitKilled:
		if !e.Killed {
			wrong("a signal killed it that chaos did not send")
		}
	default:
		wrong("it is not an expected exit code")
	}
	if told && !e.Killed {
		since := e.Signalled
		if e.Thawed.After(since) {
			since = e.Thawed
		}
		limit := stopLimit
		if e.Signal == syscall.SIGINT {
			limit += restartWait
		}
		if took := e.At.Sub(since); took > limit {
			wrong("it took %v to stop", took.Round(time.Millisecond))
		}
	}
	return problems
}

// loggedReason returns the last reason in a log.
func loggedReason(entries []lab.Entry) string {
	for _, entry := range slices.Backward(entries) {
		if r := entry.Get("reason"); r != "" {
			return entry.Message() + ": " + r
		}
	}
	return "no reason logged"
}
