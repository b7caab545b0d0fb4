// Package failover orders the owners of an address on the wire while Consul cannot: on_outage = "failover".
// docs/internals/failover.md has the rules, and why they leave one owner.
//
// Each such address has an [Elector], whose goroutine the VIP starts and joins. While Consul answers, the elector only
// listens. Without Consul it has one of two roles:
//
//   - A standby watches who answers for the address, and bids when nobody does (elector_standby.go, elector_bid.go).
//   - The owner, which is the host that has bound the address, with or without the lock, signals that it serves
//     (elector_owner.go). If another member serves too, the two settle which one stays (elector_contest.go).
//
// A member that gets the lock cannot see a stand-in in the keys, so it calls [AwaitClearance] before it binds (clearance.go).
//
// Members talk by signals, which are probes that carry five bytes (signal.go, messenger.go). The decisions are pure
// functions (decide.go). A bid starts and joins one goroutine for its proof, and a clearance one that repeats its signal.
package failover
