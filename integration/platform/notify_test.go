package platform

import (
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// serviceManager receives what a process tells its service manager, as sd_notify(3) describes.
type serviceManager struct {
	path string
	conn *net.UnixConn

	mu    sync.Mutex // guards the following field
	lines []string
}

// newServiceManager listens until the end of the test.
func newServiceManager(s *scene.Scene, h *lab.Host) *serviceManager {
	s.T.Helper()
	m := &serviceManager{path: filepath.Join(h.Dir, s.Name+".notify")}
	var err error
	m.conn, err = net.ListenUnixgram("unixgram", &net.UnixAddr{Name: m.path, Net: "unixgram"})
	s.NoError(err)
	var reading sync.WaitGroup
	reading.Go(m.read)
	s.T.Cleanup(func() { m.conn.Close(); reading.Wait() })
	return m
}

func (m *serviceManager) read() {
	buf := make([]byte, 64<<10)
	for {
		n, err := m.conn.Read(buf)
		if err != nil {
			return
		}
		m.mu.Lock()
		m.lines = append(m.lines, strings.Split(string(buf[:n]), "\n")...)
		m.mu.Unlock()
	}
}

// heard is met when the manager was told all of these, in this order.
func (m *serviceManager) heard(lines ...string) scene.Condition {
	return scene.Expect(fmt.Sprintf("the service manager to hear %q", lines), func() error {
		m.mu.Lock()
		defer m.mu.Unlock()
		from := 0
		for _, line := range lines {
			i := slices.IndexFunc(m.lines[from:], func(l string) bool { return strings.HasPrefix(l, line) })
			if i < 0 {
				return fmt.Errorf("no %q in %q", line, m.lines[from:])
			}
			from += i + 1
		}
		return nil
	})
}

// TestServiceManager starts an instance as a unit of Type=notify with a watchdog.
func TestServiceManager(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	h1 := s.Servers[0]
	m := newServiceManager(s, h1)
	p := s.Start(h1, scene.Config{Env: []string{"NOTIFY_SOCKET=" + m.path, "WATCHDOG_USEC=4000000"}})
	s.Await(m.heard("READY=1", "WATCHDOG=1", "WATCHDOG=1"))
	s.Await(scene.InState(p, "active"))
	s.Await(m.heard("READY=1", "STATUS=serves 1 of 1 addresses: "+s.VIP.String()))
	s.Signal(p, syscall.SIGHUP)
	s.Await(m.heard("READY=1", "RELOADING=1", "MONOTONIC_USEC=", "READY=1"))
	s.Stop(p)
	s.Await(m.heard("RELOADING=1", "STOPPING=1"))
}

// TestServiceManagerWithoutConsul starts an instance before there is a Consul: the unit counts
// as started, so that others do not wait for it.
func TestServiceManagerWithoutConsul(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	h1 := s.Servers[0]
	m := newServiceManager(s, h1)
	p := s.Start(h1, scene.Config{Consul: `address = "127.0.0.1:1"`, Env: []string{"NOTIFY_SOCKET=" + m.path}})
	s.Await(m.heard("READY=1"))
	s.Await(m.heard("STATUS=serves 0 of 1 addresses; Consul does not answer"))
	s.Stop(p)
}
