package agent

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/system/daemon"
	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
	"github.com/consul-vip/consul-vip/lease"
)

// told records what the service manager is told.
type told struct {
	mu     sync.Mutex // guards all following fields
	states []string
}

func (m *told) notify(_ context.Context, state string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.states = append(m.states, state)
	return nil
}

// take returns all that was told since the last call, a line each.
func (m *told) take() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	lines := strings.Split(strings.Join(m.states, "\n"), "\n")
	m.states = nil
	return lines
}

// managed gives a host a service manager with this watchdog.
func managed(m *told, watchdog time.Duration) func(*fakeHost) {
	return func(h *fakeHost) { h.manager = daemon.ServiceManager{Notify: m.notify, Watchdog: watchdog} }
}

func (h *fakeHost) setContact(c lease.Contact) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.contact = c
}

// The agent is ready when it has a session, or when Consul is known not to answer.
func TestServiceManagerHearsOfReadiness(t *testing.T) {
	for name, contact := range map[string]lease.Contact{
		"a session":           {Session: "s1"},
		"Consul is not there": {Err: errors.New("refused")},
		"no permission":       {Refused: errors.New("Permission denied")},
	} {
		m := &told{}
		runFakeHost(t, fixture.Config(t, "", "10.0.0.1", "10.0.0.2"), managed(m, 0), func(h *fakeHost) {
			time.Sleep(time.Minute)
			require.Equal(t, []string{"STATUS=serves 0 of 2 addresses"}, m.take(), "Consul may answer yet")
			h.setContact(contact)
			time.Sleep(daemon.NotifyInterval)
			lines := m.take()
			require.Contains(t, lines, "READY=1", name)
			if contact.Err != nil {
				require.Contains(t, lines, "STATUS=serves 0 of 2 addresses; Consul does not answer: refused")
			}
			time.Sleep(time.Minute)
			require.Equal(t, []string{""}, m.take(), "nothing changes")
		})
		lines := m.take()
		require.Contains(t, lines, "STOPPING=1")
		require.Contains(t, lines, "EXTEND_TIMEOUT_USEC=125000000", "for twice the longest timeout of a hook")
	}
}

// The service manager is told when a reload begins and when it ends, even if the reload is refused.
func TestServiceManagerHearsOfReloads(t *testing.T) {
	m := &told{}
	runFakeHost(t, fixture.Config(t, "", "10.0.0.1"), managed(m, 0), func(h *fakeHost) {
		h.setContact(lease.Contact{Session: "s1"})
		time.Sleep(daemon.NotifyInterval)
		synctest.Wait() // for the poll that is due at this very moment
		m.take()
		h.since(func() { h.refused <- errors.New("vip.hcl:1:1: no") })
		lines := m.take()
		require.Len(t, lines, 4)
		assert.Equal(t, "RELOADING=1", lines[0])
		assert.Regexp(t, regexp.MustCompile(`^MONOTONIC_USEC=\d+$`), lines[1])
		assert.Equal(t, "STATUS=serves 0 of 1 addresses; the changed configuration was refused, see the log", lines[2])
		assert.Equal(t, "READY=1", lines[3])
		h.since(func() { h.reload <- fixture.Config(t, "", "10.0.0.1", "10.0.0.2") })
		lines = m.take()
		assert.Equal(t, []string{"STATUS=serves 0 of 2 addresses", "READY=1"}, lines[2:])
	})
}

// The agent sends no watchdog notification while a loop is stuck.
func TestServiceManagerWatchdog(t *testing.T) {
	m := &told{}
	prepare := func(h *fakeHost) {
		managed(m, 8*time.Second)(h)
		h.onPrioritize = func() { time.Sleep(5 * time.Minute) }
	}
	runFakeHost(t, fixture.Config(t, "", "10.0.0.1"), prepare, func(h *fakeHost) {
		h.setContact(lease.Contact{Session: "s1"})
		time.Sleep(daemon.NotifyInterval)
		m.take()
		time.Sleep(10 * time.Second)
		require.GreaterOrEqual(t, len(m.take()), 8, "more often than it must")

		h.priority <- 1
		time.Sleep(2 * loopWatchdog)
		m.take()
		time.Sleep(time.Minute)
		require.NotContains(t, m.take(), "WATCHDOG=1")
		synctest.Sleep(5 * time.Minute)
		require.Contains(t, m.take(), "WATCHDOG=1")
	})
}

// A service manager that does not read its socket cannot block the agent's exit.
func TestServiceManagerDoesNotRead(t *testing.T) {
	unread := func(ctx context.Context, _ string) error { <-ctx.Done(); return ctx.Err() }
	runFakeHost(t, fixture.Config(t, "", "10.0.0.1"), func(h *fakeHost) { h.manager = daemon.ServiceManager{Notify: unread} }, func(h *fakeHost) {
		time.Sleep(time.Minute)
		h.stop(errTest)
		synctest.Sleep(daemon.FlushTimeout)
		require.NotEmpty(t, h.result, "the agent has not ended")
	})
}

func TestServedNamesFewAddresses(t *testing.T) {
	require.Equal(t, "serves 7 of 8 addresses: a, b, c, d, e and 2 more", served(strings.Fields("g f e d c b a"), 8))
}
