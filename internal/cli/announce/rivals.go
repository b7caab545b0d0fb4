package announce

import (
	"bytes"
	"net"
	"time"
)

const (
	// rivalTimeout is how long a rival with a higher MAC may keep claiming the address. Another announcer would give
	// up as soon as this host answers its claim.
	rivalTimeout = 3 * time.Second

	// rivalExpiry is how long a rival is remembered after its last claim.
	rivalExpiry = time.Minute
)

// rivals are the other stations that claim the address, by MAC. Of two announcers, the one with the higher MAC gives
// up. If it does not, it is another program or cannot receive from this host, so this host gives up instead.
type rivals map[string]claimSeries

// claimSeries is the first and the latest of a rival's claims.
type claimSeries struct{ first, last time.Time }

// claim records a claim, and reports whether this host must give up the address.
func (r rivals) claim(own, mac net.HardwareAddr, at time.Time) (giveUp bool) {
	series, known := r[string(mac)]
	if !known || at.Sub(series.last) > rivalExpiry {
		series.first = at
	}
	series.last = at
	r[string(mac)] = series
	return bytes.Compare(own, mac) > 0 || at.Sub(series.first) > rivalTimeout
}
