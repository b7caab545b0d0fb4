package cli

import (
	"context"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/consul-vip/consul-vip/config"
)

// restartVariable names the signal by which the supervisor announces a restart. That is SIGINT, which stops an agent
// without the variable, and every older one: so a unit may send it to any version. Older versions refuse an unknown
// variable with the prefix of the settings.
const restartVariable = "RESTART_KILL_SIGNAL"

// untilStopOrRestart is untilStopSignal for the agent, given the value of restartVariable. At that signal restart closes,
// unless obstacle returns an error, which ends ctx instead. obstacle is not joined: it reads files, which may hang.
func untilStopOrRestart(name string, obstacle func() error) (ctx context.Context, restart <-chan struct{}, stop func(), err error) {
	if name == "" {
		ctx, stop = untilStopSignal()
		return ctx, nil, stop, nil
	}
	if name != "SIGINT" {
		return nil, nil, nil, usageError(fmt.Sprintf("%s is %q, but can only be SIGINT", restartVariable, name))
	}
	terminated, stopTerminated := untilSignal(unix.SIGTERM)
	interrupted, stopInterrupted := untilSignal(unix.SIGINT)
	ctx, cancel := context.WithCancelCause(terminated)
	announced := make(chan struct{})
	ignore := context.AfterFunc(interrupted, func() {
		if err := obstacle(); err != nil {
			cancel(fmt.Errorf("stopped for a restart: %w", err))
			return
		}
		close(announced)
	})
	return ctx, announced, func() {
		ignore()
		stopTerminated()
		stopInterrupted()
	}, nil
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
