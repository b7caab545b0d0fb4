package failover

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"time"

	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// outbids reports whether the bidder a goes on beside b. MACs break the tie, because both sides know them, whatever
// their keys say.
func outbids(a, b station) bool {
	if a.unfit != b.unfit {
		return b.unfit
	}
	return bytes.Compare(a.mac, b.mac) < 0
}

// outlasts reports whether the server a stays beside b, if Consul confirms neither's lock. The later takeover wins,
// because clients have heard it last.
func outlasts(a, b station) bool {
	return cmp.Or(cmp.Compare(b.value, a.value), bytes.Compare(a.mac, b.mac)) < 0
}

// errLocked is why no member may have an address whose lock `consul lock` holds.
var errLocked = errors.New("another program holds the lock")

// forbidden returns why the keys do not allow a node to bind an address, or nil.
func forbidden(keys *leasestate.State, name, node string) error {
	if status, _ := keys.Owner(name); status == leasestate.StatusForeign {
		return errLocked
	}
	return keys.Ineligible(name, node)
}

// vetoes reports whether these keys are newer than those of a bidder, and forbid its bid.
func vetoes(keys *leasestate.State, name string, bidder station) bool {
	return int32(uint32(keys.Index)-bidder.value) > 0 && forbidden(keys, name, bidder.node) != nil
}

// place is where a host stands with the group of an address. A group follows its first address.
type place int

const (
	undecided place = iota // there is no group, this is its first address, or no host wants to go on serving that
	here                   // this host serves the first address
	elsewhere              // another member does, and is fit
)

const (
	// positionDelay is the wait for each member that is better placed, as for a free lock.
	positionDelay = 100 * time.Millisecond
	// vetoTime is the wait for a veto if nothing says why the address is down: an operator may have taken it down.
	vetoTime = 250 * time.Millisecond
)

// bidDelay returns how long a host waits before it bids. ahead of it in line are some of all members.
func bidDelay(ahead, members int, fit bool, group place) time.Duration {
	switch {
	case !fit:
		ahead += 2 * members
	case group == here:
		ahead = 0
	case group == elsewhere:
		ahead += members
	}
	return time.Duration(ahead) * positionDelay
}

// rejoinTime returns how long the holder of a lock, which may be fit, waits for a server to create a session, so that the
// lock can be transferred to it. One that wants to leave may serve nothing meanwhile.
func rejoinTime(server station, fit bool) time.Duration {
	if server.unfit && fit {
		return time.Second
	}
	return 15 * time.Second
}

// transferTime is how long a new holder of the lock may take to find the server and to transfer the lock to it.
const transferTime = 3 * time.Second

// superseded returns why a host must stop serving without the lock, which Consul has shown unchanged for some time, or
// nil. since is the lock's index when the host began to serve so.
//
// The holder of that time is gone, and Consul ends its session within twice the TTL. A later one that does not transfer
// the lock cannot hear this host, and serves too.
func superseded(keys *leasestate.State, name, node string, since uint64, unchanged, ttl time.Duration) error {
	status, owner := keys.Owner(name)
	switch l := keys.Locks[name]; {
	case status == leasestate.StatusForeign:
		return errLocked
	case l.Session == "" || owner == node:
		return nil
	case unchanged > 2*ttl+transferTime, l.Index != since && unchanged > transferTime:
		return fmt.Errorf("%s has the lock, and does not transfer it", owner)
	}
	return nil
}
