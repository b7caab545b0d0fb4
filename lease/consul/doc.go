// Package consul is the part of Consul's HTTP API that consul-vip uses. It is the only
// package that talks to Consul; package kv defines what the keys mean.
//
// A [Client] gives every request a deadline and uses at most [maxConns] connections. Everything
// in this package is safe for concurrent use unless it says otherwise.
//
// # The watch
//
// One blocking query follows all keys ([Client.Follow]), and answers at least every three
// seconds. It is limited to 50 queries a second, and each hundred keys count as another query. A
// reread interrupts it with consistent reads whose deadlines are 1, 2 and 4 s, and up to 2 s
// longer while Consul is slow. An answer that repeats the index is only compared by its checksum.
// After that, a long list is watched by its index alone, and read again at a change or within 30 s.
//
// If the index goes back, or a key differs that was not written since, the keys are reread. If
// the leader confirms the change, the State has a new History.
//
// # Writes
//
// Writes that arrive while two transactions are in flight share the next one ([Client.Commit]).
// If Consul refuses some of them, the rest is sent again. A transaction that only checks is a
// consistent read. A steal ([Client.Take]) never waits for a transaction that hangs. A refused
// request is reported to the [ACLChecker].
//
// # Goroutines
//
// A Client starts one goroutine for each transaction in flight, which lasts 5 s at most;
// [Client.Close] joins them. Follow has one that interrupts the query for a reread. One reads
// the token file; a request waits 0.1 s for it, and nothing joins it, because the file system may
// hang. Timer callbacks grant the connections for writes, and never block.
//
// # Facts about Consul
//
// These were measured with Consul 1.22.3 or read in its source. The tests run Consul 1.14.11, where
// TestConformity checks the answers about keys, transactions, sessions, TTL checks and ACLs. They
// do not measure the times and counts below again.
//
// Sessions and locks:
//
//   - The server ends a session twice its TTL after the last renewal. The minimum TTL is
//     session_ttl_min, 10 s by default. A renewal costs no Raft write.
//   - A lock-delay follows any session that ends while it holds a key, and never a release. Ours
//     is 0, and that of `consul lock` is 15 s.
//   - Any client may lock or unlock a key for any session.
//   - leave_on_terminate, true by default on clients, ends the node's sessions when its agent stops.
//
// Checks:
//
//   - The agent reports an expired check at once, and a session that names it ends within 5 ms. A
//     session can name a check only when the catalog has it.
//   - While an agent reports a change of any service or check, it accepts no refresh. If the servers
//     hang for longer than the TTL, it may report the check as expired before it reads the waiting
//     refreshes. With a TTL of 5 s, 4 of 5 hangs of 5.4 to 5.8 s ended the session; with 15 s, none
//     did. Refreshing every 150 ms did not help.
//   - An agent stores each refresh in its data_dir, with the expiry rounded down to whole seconds.
//     After a restart, a check that has not expired starts its whole TTL again, and any other is
//     critical. The servers learn that some 30 ms after the agent begins to listen, or up to 3 s after
//     it has found a server. A refresh within that time kept the session in 11 of 12 restarts of 4 and
//     5 s; retrying only every 50 to 100 ms kept it in 2 of 6. No server expires the check of an
//     absent agent.
//   - An agent does not store the status of a registration, and registering again does not change the
//     status of the check.
//   - An agent that cannot report a check retries within 4 s of hearing of a new leader, and otherwise
//     within two minutes.
//   - The agent reports a check under the token that registered the service. Once that token is
//     deleted, the catalog does not learn that the check has expired: a killed owner's session lasted
//     18.6 s instead of 2.9 s. So the service is registered again when the token changes.
//
// Leaders:
//
//   - With the default raft_multiplier of 5, a crashed leader means 12 to 13 s without renewals. This
//     is why session_ttl defaults to 30 s.
//   - Until the servers notice a dead leader (1.5 s with raft_multiplier 1, 9 s with 5), they answer
//     every request with 500. Then they hold requests for 7 to 20 s.
//   - Requests to a frozen leader hang. A blocking query may hang for 20 s and more, and fails 7 s
//     after its wait.
//   - A write may be committed seconds after its sender gave up or received a 500. A new leader
//     briefly answers default reads without the last writes.
//
// Keys:
//
//   - A write of the same value, flags and session does not move a key's index, and wakes no query.
//   - The index of a list is that of its last change or deletion. Consul forgets a deletion after 15
//     minutes, and the index may then go back.
//   - A query on a prefix that never had keys answers 404 with an index, and wakes at every write to
//     the store. One on a prefix that has become empty wakes only at writes below it.
//   - A transaction takes 128 operations, all or none. A delete-cas reports success for a key that
//     does not exist.
//   - Consul 1.21.5 refuses a colon in a path below /v1/kv, but not in the keys of a transaction.
//   - An agent allows 200 connections per client address (http_max_conns_per_client).
//
// ACLs:
//
//   - A missing permission shows as a 403, as a refused transaction with the reason only in its text,
//     or as a list without some keys. A header marks a filtered list, except for the anonymous token.
//     A transaction that reads such a key succeeds without a result.
//   - /v1/internal/acl/authorize reports what a token may do. It answers 401 if ACLs are off and 403
//     for an unknown token. It accepts only POST, which the Go client cannot send.
package consul
