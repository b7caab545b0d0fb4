// Package netif manages floating addresses in the kernel. It finds the interface
// of an address, binds and unbinds addresses that expire by themselves, reads the host's
// own addresses, MACs and gateways, and reports changes of addresses, links and default
// routes.
//
// Every address it binds has a lifetime, so the kernel removes the address when the
// process is killed, is frozen or hangs. Every address it binds also carries a [Tag],
// the address protocol 118 or 119 (IFA_PROTO, Linux 5.18 and newer; recent versions of
// "ip address" show "proto 0x76" or "proto 0x77"). The tag tells the leftovers of a previous process
// from the addresses of other programs. An older kernel drops the protocol, so there the tag
// is the address's metric, 1987475062 or 2004318071.
//
// # Files
//
// Start with host.go. These files have the types that callers use:
//
//   - host.go opens a [Host], binds and removes addresses, and starts the watch of the kernel's events.
//   - host_read.go has the methods of Host that only read the kernel's state.
//   - address.go has [Address], which refreshes and unbinds one bound address.
//   - interfaces.go finds the interface of an address in a snapshot, [Interfaces].
//   - identity.go has [Identity]: the host's own MACs, addresses and gateways on a link.
//   - event.go has the events, errors.go the errors, and tag.go the [Tag].
//   - routecache.go has [ForgetRoutes].
//
// These files help to bind an address:
//
//   - prefix.go chooses the prefix length, and cache.go saves most binds from listing all addresses.
//   - batch.go combines concurrent calls, and refresh.go runs a batch of refreshes.
//   - removals.go counts our own removals, which can take other addresses of the subnet with them.
//   - request.go encodes the requests, and command.go sends them.
//
// These files read what the kernel sends:
//
//   - subscribe.go opens a socket for the kernel's events, and watch.go turns each message into an [Event].
//   - bond.go finds the links that a change of a bond's ports affects.
//   - listed.go, link.go, route.go and neighbor.go parse the entries of the kernel's four tables, with the help of attribute.go.
//
// # Binding
//
// A dump is a netlink request that lists one of the kernel's tables, such as all addresses of the host.
//
// An IPv6 address is bound without duplicate address detection, so that it answers at
// once, and with a preferred lifetime of 0, so that the host never uses it as a source.
// [BoundAs] says which prefix length it gets.
//
// An IPv6 link-local address belongs to one link, so an [Address] ignores the same address on
// other interfaces. [Host.Bound], [Host.Foreign] and [Host.Clear] ignore other interfaces
// too if the address has a zone, such as fe80::1%eth0.
//
// Binds and refreshes that arrive together go to the kernel in one write of up to 64
// requests, and an Unbind waits for one such write at most. Before a batch is bound, one
// dump checks that no other program has the addresses. A host with a hundred addresses or
// more repeats that dump only after the kernel has reported a change. [Address.Extend] needs
// a dump before each of its writes, and an Unbind waits for that dump too.
//
// # Events
//
// An [Event] is a reason to check, not a fact: it may be older than the last Bind. Use
// [Address.Taken] or [Address.Refresh] to read the present state. A socket filter drops
// the events of our own refreshes and of all routes but default routes.
//
// # Concurrency
//
// No goroutine outlives a call. [Open] takes the network namespace of the calling
// thread; all later calls work in that namespace, on any thread.
//
//   - All methods of [Host] and [Address] except [Host.Watch] and [Host.Close] may be
//     called by several goroutines at the same time. A Host sends one netlink request
//     at a time, and the other callers wait for its answer. No method takes a context:
//     none blocks longer than a few netlink requests, which the kernel answers at once.
//   - An [Address] orders its own calls: Unbind waits for a Refresh or Extend that is running,
//     and no later call binds the address again.
//   - [Host.Watch] runs in the goroutine of its caller, and never closes the caller's channel.
package netif
