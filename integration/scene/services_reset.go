package scene

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// WithReset is the configuration of an instance that resets the connections to an address that moves.
var WithReset = Config{VIP: "reset_connections = true"}

// IdleServer listens on all addresses of a host, and returns its port. Up to 4,096 connections wait in its backlog,
// where they cost no descriptor.
func (sv Services) IdleServer(h *lab.Host) uint16 {
	sv.s.T.Helper()
	l, err := h.Listen("tcp", ":0")
	sv.s.NoError(err)
	sv.s.T.Cleanup(func() { l.Close() })
	return l.Addr().(*net.TCPAddr).AddrPort().Port()
}

// Waiters are connections that wait in read(), without keepalive.
type Waiters struct {
	Scene  *Scene
	Opened int

	mu   sync.Mutex // guards all following fields
	errs []error    // of the reads that have ended
	last time.Time  // when the last one ended
}

// Open connects a client on a host to an address.
func (w *Waiters) Open(from *lab.Host, addr netip.Addr, port uint16) {
	w.Scene.T.Helper()
	c, err := from.Dial(w.Scene.T.Context(), "tcp", netip.AddrPortFrom(addr, port).String())
	w.Scene.NoError(err)
	w.Scene.T.Cleanup(func() { c.Close() })
	w.Scene.NoError(c.(*net.TCPConn).SetKeepAlive(false))
	w.Opened++
	go func() {
		_, err := io.ReadFull(c, make([]byte, 1))
		w.mu.Lock()
		defer w.mu.Unlock()
		w.errs, w.last = append(w.errs, err), time.Now()
	}()
}

// Ended is met when so many reads have ended, each by a reset.
func (w *Waiters) Ended(n int) Condition {
	return Expect(fmt.Sprintf("%d of %d connections to be reset", n, w.Opened), func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		for _, err := range w.errs {
			if !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, syscall.ECONNABORTED) {
				return err
			}
		}
		if len(w.errs) != n {
			return fmt.Errorf("%d", len(w.errs))
		}
		return nil
	})
}

// AreReset requires that all connections are reset, and logs how long after the owner's release.
func (w *Waiters) AreReset(owner *lab.Process) {
	w.Scene.T.Helper()
	w.Scene.Await(w.Ended(w.Opened))
	w.Scene.Await(Mentions(owner, "released the address"))
	released := Logged(owner, "released the address")
	w.Scene.T.Logf("%d connections were reset %v after the release", w.Opened, w.last.Sub(released[len(released)-1].Time()))
	w.Scene.Empty(Logged(owner, "could not reset all connections"))
}

// WaitingAt connects a remote client, and a program of the owner itself, to the address.
func (sv Services) WaitingAt(owner *lab.Host, port uint16) *Waiters {
	sv.s.T.Helper()
	w := &Waiters{Scene: sv.s}
	w.Open(sv.s.Client, sv.s.VIP, port)
	w.Open(owner, sv.s.VIP, port)
	return w
}
