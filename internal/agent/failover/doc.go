// Package failover elects the owner of an address on the segment while Consul is down: on_outage = "failover".
// docs/internals/failover.md has the rules, and why they leave one owner.
//
// Each address with this mode has an [Elector], whose goroutine the VIP starts and joins. While Consul answers, the elector
// mostly listens. A bid starts and joins one goroutine for its proof, and so does the freeing of a stale lock. A [Clearance]
// starts and joins one goroutine that repeats its signal.
//
// # Files
//
//	elector.go               the loop of one address
//	cluster.go               what all electors of a process share; finds out whether Consul answers
//	standby.go, bid.go       a standby watches the owner, and bids when the address stops answering
//	standby_state.go         what a standby knows, and when it forgets each part
//	owner.go, splitbrain.go  an owner signals that it serves; of two owners, one yields
//	outsider.go              an unfit owner leaves the address to the only fit host, although that host lacks Consul
//	program.go               tells another program on a member's host from that member's agent
//	group.go                 keeps the addresses of a group on one host
//	clearance.go             a new holder of the lock looks for a stand-in before it binds
//	stalelock.go             frees the lock of a holder that has stopped and cannot reach Consul
//	queues.go                keeps bids and clearances safe when full queues delay frames
//	signal.go, messenger.go  the messages, and who gets them
//	decide.go                the decisions, as pure functions
//
// # Cost
//
// In a move, the new owner sends six ARP frames for each host that can serve: about 80 in all with 12 hosts, and 400 with 64.
// In a takeover without Consul among 64 hosts it sends about 850, or thousands if it waits for a proof. In a cluster of that
// size, a host takes over one address at a time.
package failover
