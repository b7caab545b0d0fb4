// Package reset ends the TCP connections of an address that has left this host.
//
// The kernel keeps such connections, and neither end learns that they are dead until it sends. [Kernel.List] finds
// them, [Kernel.Prompt] makes the peers send, so that the new owner resets them, and [Kernel.Destroy] ends this
// host's sockets. On the new owner, [Kernel.PromptClients] resets its own connections to the previous owner. These methods
// work in the network namespace of the calling thread, and start no goroutine.
//
// A [Scheduler] calls them for one address with reset_connections. After each release it starts a goroutine, which waits until
// another host has the address, and runs until the next bind at most.
//
// Without CONFIG_INET_DIAG_DESTROY in the kernel, programs on the previous owner keep waiting. Without CONFIG_INET_TCP_DIAG,
// nothing is reset.
package reset

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/time/rate"
)

// A burst of thousands of packets would overflow the queues of a NIC or a peer, and lose the clients' traffic with it.
const (
	packetsPerSecond = 50_000
	packetsAtOnce    = 250
)

// Conn is a TCP connection of this host.
type Conn struct {
	Local, Peer netip.AddrPort // never IPv4-mapped

	family uint8 // of the socket: an IPv6 socket may have an IPv4 connection
	id     socketID
}

// Kernel resets connections. It is safe for concurrent use.
type Kernel struct {
	pace *rate.Limiter // shared by all addresses
}

// New returns a Kernel. It opens no socket until it is used.
func New() *Kernel { return &Kernel{rate.NewLimiter(packetsPerSecond, packetsAtOnce)} }

// each calls do for all connections, also after a failure, until ctx ends. Its error counts the failures and wraps
// the first.
func (k *Kernel) each(ctx context.Context, conns []Conn, do func(Conn) error) error {
	var first error
	failed := 0
	for batch := range slices.Chunk(conns, packetsAtOnce) {
		if err := k.pace.WaitN(ctx, len(batch)); err != nil {
			return err
		}
		for _, c := range batch {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if err := do(c); err != nil {
				first = cmp.Or(first, err)
				failed++
			}
		}
	}
	if first != nil {
		return fmt.Errorf("%d of %d connections: %w", failed, len(conns), first)
	}
	return nil
}
