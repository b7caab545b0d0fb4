package announcer

import (
	"context"
	"net/netip"
	"time"
)

// A Counter counts the unicast packets that arrive for this host on an interface.
type Counter interface {
	// Take returns their number since the last call, or since the Counter was opened.
	Take() int
	Close() error
}

// A Checker is a host that runs [Wire.CheckHost] against this one.
type Checker struct {
	Host   Host       // it gets no signs without Addr and a MAC
	Source netip.Addr // an address of this host on the segment
	// Overdue is how long after one of its requests the next one counts as missing: half the time to its verdict. With 0
	// none is expected, and the host only gets the signs that others cause.
	Overdue time.Duration
}

// Checked says how this host is checked.
type Checked struct {
	By  []Checker
	Own []netip.Addr // the addresses for which they may ask
}

// ShowLife keeps a host whose port is flooded from being taken for dead, until ctx ends. While the requests of a checker
// are missing and many other unicast packets arrive, it pings all checkers every 40 ms. A host that receives nothing, or
// only broadcasts, stays silent. A checker whose requests have been missing for 5 s no longer counts.
//
// checked is called several times a second, and must not block. ShowLife does nothing without [Options.Pings] and
// [Options.Unicasts].
func (w *Wire) ShowLife(ctx context.Context, checked func() Checked) {
	if w.sender.canPing() && w.unicasts != nil {
		newLifeSigns(w, checked).run(ctx)
	}
}
