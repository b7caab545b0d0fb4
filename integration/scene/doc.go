// Package scene is the harness of the tests that run the built consul-vip binary on real
// interfaces with a real Consul, in the lab of package lab. The tests look at what the client
// of an address and an observer on the wire see, at "ip address" on every host, at Consul's KV,
// and at how the process ends.
//
// The tests stand in areas: the packages beside this one whose TestMain calls [Main]. What one
// area alone needs stays in that area. A test begins with a [Scene], does something, and waits
// for a [Condition]:
//
//	s := scene.New(t)
//	procs := s.StartAll(scene.Config{})
//	s.Stop(procs[0])
//	s.TakenOver(procs[0].Host)
//	s.Await(s.Addresses.NotOn(procs[0].Host))
//
// The instances have the shipped timings. A test sets one only if that setting is its subject, or if the default would
// end a state that the test must hold open. A comment then says so.
//
// The tests run with INTEGRATION=1, which "make test" sets, and are skipped
// without it. They provide what they need: an ordinary user's run enters a user
// namespace, and a missing Consul, Nomad or Prometheus is built. Those under Nomad need
// the machine's root.
//
// Most tests spend their time waiting. A test may call [testing.T.Parallel] if it harms no
// host, Consul agent, cable or switch of a shared lab, and compares no time without an
// answer with a bound tighter than [LongestGap]. Parallel tests run after all others.
//
// These variables change a run:
//   - INTEGRATION_BIN names the binary to test, instead of building one.
//   - INTEGRATION_LONG=1 also runs the long tests of rare cases.
//   - INTEGRATION_PATRONI=1 also runs the long tests with Patroni.
//
// Further variables make single tests longer or larger. Each is described beside its test, and soak-lab in the Makefile sets
// most.
//
// The areas are:
//   - takeover: stops, crashes, dead hosts and links, conflicts, groups and ranking
//   - operator: the commands, reloads, the status page and telemetry
//   - outage: Consul's outages and restarts, with each on_outage
//   - platform: systemd, Nomad, Docker, the packages, upgrades, ACLs, the recipes and the tutorials
//   - services: checks, pools, hooks and Patroni
//   - limits: thousands of addresses, ARP rates, and shortages of memory, processor time and descriptors
package scene
