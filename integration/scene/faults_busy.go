package scene

import (
	"errors"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// Delay makes the answers of a host take this much longer, until the end of the test.
func (fl Faults) Delay(h *lab.Host, roundTrip time.Duration) {
	fl.s.T.Helper()
	undo, err := h.Delay(fl.s.T.Context(), roundTrip)
	if errors.Is(err, lab.ErrNoTaps) {
		fl.s.T.Skip(err)
	}
	fl.lasting(undo, err)
}

// FillPort gives a host a slow port, and fills its queue by a transfer.
func (fl Faults) FillPort(h *lab.Host, queue time.Duration) (stop func()) {
	fl.s.T.Helper()
	fl.lasting(h.SlowPort(fl.s.T.Context(), queue))
	return fl.lasting(fl.s.Client.Transfer(fl.s.T.Context(), h))
}

// Flood gives the owner a slow port, and sends the address a multiple of its rate.
func (fl Faults) Flood(owner *lab.Host, times int, queue time.Duration) (stop func()) {
	fl.s.T.Helper()
	fl.lasting(owner.SlowPort(fl.s.T.Context(), queue))
	return fl.lasting(fl.s.Client.Overload(fl.s.VIP, times))
}

// lasting requires that a fault has begun. It lasts until end is called, or the test ends.
func (fl Faults) lasting(undo func() error, err error) (end func()) {
	fl.s.T.Helper()
	fl.s.NoError(err)
	end = sync.OnceFunc(func() { fl.s.NoError(undo()) })
	fl.s.T.Cleanup(end)
	return end
}
