package main

import (
	"errors"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/integration/lab"
)

func TestWatchdogIsAViolation(t *testing.T) {
	stuck := lab.Exit{Killed: true, Code: exitKilled, Stuck: errors.New("stuck")}
	require.Equal(t, []string{"stuck"}, checkExit(stuck, ""))
}

func TestCheckExit(t *testing.T) {
	stopped := lab.Actions{Signalled: noon, Signal: syscall.SIGTERM}
	restarted := lab.Actions{Signalled: noon, Signal: syscall.SIGINT}
	for name, test := range map[string]struct {
		code   int
		done   lab.Actions
		took   time.Duration
		output string
		want   string // "": nothing is wrong
	}{
		"stopped":               {exitOK, stopped, time.Second, "", ""},
		"stopped late":          {exitOK, stopped, stopLimit + time.Second, "", "it took 8s to stop"},
		"restarted, no Consul":  {exitOK, restarted, 7100 * time.Millisecond, "", ""},
		"restarted late":        {exitOK, restarted, 11 * time.Second, "", "it took 11s to stop"},
		"stopped while frozen":  {exitOK, lab.Actions{Signalled: noon, Thawed: at(9 * time.Second)}, 10 * time.Second, "", ""},
		"killed while stopping": {exitKilled, lab.Actions{Signalled: noon, Killed: true}, time.Minute, "", ""},
		"stopped by itself":     {exitOK, lab.Actions{}, 0, "", "no signal told it to stop"},
		"lost":                  {exitLost, lab.Actions{}, 0, "", ""},
		"lost, then stopped":    {exitLost, stopped, time.Second, "", ""},
		"conflict":              {exitConflict, lab.Actions{}, 0, "", ""},
		"killed":                {exitKilled, lab.Actions{Killed: true}, 0, "", ""},
		"killed by another":     {exitKilled, lab.Actions{}, 0, "", "chaos did not send"},
		"failure":               {exitFailure, lab.Actions{}, 0, "", "not an expected exit code"},
		"undocumented":          {66, stopped, 0, "", "not an expected exit code"},
		"panic":                 {exitOK, stopped, 0, "panic: oh", `its output has "panic:"`},
		"race":                  {exitLost, lab.Actions{}, 0, "WARNING: DATA RACE", "DATA RACE"},
	} {
		t.Run(name, func(t *testing.T) {
			problems := checkExit(lab.Exit{Actions: test.done, Code: test.code, At: at(test.took)}, test.output)
			if test.want == "" {
				require.Empty(t, problems)
				return
			}
			require.Len(t, problems, 1)
			require.Contains(t, problems[0], test.want)
		})
	}
}
