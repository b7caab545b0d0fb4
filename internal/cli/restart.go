package cli

import (
	"context"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/system/nomad"
)

// By these variables a supervisor says what SIGINT means. It stops an agent that does not know the variable, so a unit or
// a job may send it to any version. Older versions would refuse a variable with the prefix of the settings.
const (
	restartVariable  = "RESTART_KILL_SIGNAL"   // the signal announces a restart
	askNomadVariable = "ASK_NOMAD_KILL_SIGNAL" // Nomad knows whether it does
)

// interrupt is the meaning of SIGINT.
type interrupt int

const (
	interruptStops interrupt = iota
	interruptRestarts
	interruptAsksNomad
)

func interruptOf(getenv func(string) string) (interrupt, error) {
	for _, variable := range []string{restartVariable, askNomadVariable} {
		if name := getenv(variable); name != "" && name != "SIGINT" {
			return interruptStops, usageError(fmt.Sprintf("%s is %q, but can only be SIGINT", variable, name))
		}
	}
	switch {
	case getenv(askNomadVariable) != "":
		return interruptAsksNomad, nil
	case getenv(restartVariable) != "":
		return interruptRestarts, nil
	}
	return interruptStops, nil
}

// stopReason returns why a SIGINT that may announce a restart is a stop all the same, or nil. When in doubt it is a stop,
// which costs a handover, whereas a restart that never comes costs a crash.
func (i interrupt) stopReason(ctx context.Context, signal error, obstacle func() error) error {
	if i == interruptAsksNomad {
		switch restarts, err := nomad.Restarts(ctx); {
		case err != nil:
			return fmt.Errorf("%w, and Nomad could not be asked why: %w", signal, err)
		case !restarts:
			return signal
		}
	}
	if err := obstacle(); err != nil {
		return fmt.Errorf("stopped for a restart: %w", err)
	}
	return nil
}

// untilStopOrRestart is untilStopSignal for the agent. At a SIGINT that announces a restart, restart closes, unless
// obstacle returns an error, which ends ctx instead. obstacle is not joined: it reads files, which may hang.
func (i interrupt) untilStopOrRestart(obstacle func() error) (ctx context.Context, restart <-chan struct{}, stop func()) {
	if i == interruptStops {
		ctx, stop = untilStopSignal()
		return ctx, nil, stop
	}
	terminated, stopTerminated := untilSignal(unix.SIGTERM)
	interrupted, stopInterrupted := untilSignal(unix.SIGINT)
	ctx, cancel := context.WithCancelCause(terminated)
	announced := make(chan struct{})
	ignore := context.AfterFunc(interrupted, func() {
		if reason := i.stopReason(ctx, context.Cause(interrupted), obstacle); reason != nil {
			cancel(reason)
			return
		}
		close(announced)
	})
	return ctx, announced, func() {
		ignore()
		stopTerminated()
		stopInterrupted()
	}
}

// sessionChange returns an error if a process with the configuration next could not continue the session of one with cfg.
// A handover then takes milliseconds, where the end of an abandoned session takes seconds.
func sessionChange(cfg, next *config.Config) error {
	a, b := cfg.Consul, next.Consul
	var key string
	switch {
	case cfg.NodeName != next.NodeName:
		key = "node_name"
	case a.Prefix != b.Prefix:
		key = "consul.prefix"
	case a.SessionTTL != b.SessionTTL:
		key = "consul.session_ttl"
	case (a.CheckTTL == 0) != (b.CheckTTL == 0):
		key = "consul.check_ttl"
	case a.CheckTTL > 0 && a.Service != b.Service: // it names the check
		key = "consul.service"
	default:
		return nil
	}
	return fmt.Errorf("%s has changed", key)
}
