// Package failover orders the owners of an address on the wire while Consul cannot: on_outage = "failover".
// docs/design.md has the rules, and why they leave one owner.
//
// Each such address has a [Deputy], whose goroutine the VIP starts and joins. While Consul answers, it only listens.
// Without Consul it has one of two roles:
//
//   - As a standby it watches who answers for the address, and bids when nobody does (deputy_standby.go, deputy_bid.go).
//   - As the server it says so, and settles who stays if another member serves too (deputy_server.go).
//
// The holder of the lock may know nothing of all that. So it calls [AwaitClearance] before each takeover (clearance.go).
//
// Members talk by signals, which are broadcast probes with five bytes of their own (signal.go). The decisions are pure
// functions (decide.go). A bid starts and joins one goroutine for its proof, and a clearance one that repeats its signal.
package failover
