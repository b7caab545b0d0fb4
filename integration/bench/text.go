package main

// The page's text, in Markdown.

const intro = `# Benchmarks

This page shows what a client sees when an owner fails, and what the agent costs. ` + "`make bench`" + ` measures
it in [a lab on one machine](#the-lab). A cell reads "median / maximum (number of runs)"; equal figures appear once.
`

const laterText = `
This section is from another run than [the rest](#the-lab): %s, %s, Linux %s, %d cores,
` + "`%s`" + `.
`

const failuresText = `
A figure is the client's longest time without an answer, in milliseconds. "No answer" means none within %d s, and a dash
that the case is not measured. "Two owners" means that two hosts answer for the address, without a time if they still
do at the end of the run. ">" means that a run ended during a gap.`

const doubleText = ` consul-vip had two owners in %d of %d runs.
`

const outageText = `"keep" and "failover" are values of [` + "`on_outage`" + `](../guides/outages.md).

`

const reactionText = `
After a foreign claim, consul-vip unbound the address in %s ms.
`

const framesText = `These are the most ARP frames, or pings, that any host with one address sent in one second of any run, its kernel's
included. "At rest" begins 1.5 s after the start, so it has some of the first announcements. A start sends most behind a source filter.
Runs that two programs share are not counted, among them the stall of the switch.

`

const methodText = `Each host runs a Consul client agent. The three servers are separate machines, Consul has its own network, and the
segment of the addresses has a gateway. Each run starts all daemons anew. A daemon that exits by itself is restarted after
a second. Runs of half a minute or more take place in four labs at a time, and keepalived and ` + "`consul lock`" + ` may share a
run, each with its own address.

The client sends an echo request every millisecond, or every 10 ms to each of a hundred addresses. A gap lasts from the
first request that is not answered within 100 ms to the next one that is. Of several addresses, the slowest counts. An
observer probes for each address every 10 ms, or every 50 ms if there are several. A run ends at least a second after the
takeover, or up to %d s after it if the previous owner keeps the address.

A power loss pulls the owner's cables and kills its processes. Consul's leader dies with the default timing, unless the election is called quick.
A busy or flooded port has 10 Mbit/s and a queue of 30 ms, and a slow gateway answers after 120 ms. After a stall of 6 s or a power cut, the time counts
from the return. [The list of scenarios](../../integration/bench/scenario.go) says how each failure is produced.
`

const labText = `
Three hosts, a client and an observer are network namespaces on one machine, joined by a bridge.
A frame takes microseconds and a write to Consul about a millisecond, so add the latency of a real
network. No frames are lost and Consul's ` + "`raft_multiplier`" + ` is 1, unless a failure says otherwise.

- **consul-vip** has a JSON log and otherwise the defaults. "5ms" adds ` + "`host_check` with `interval = \"5ms\"` and\n  `misses = 3`" + `.
- **keepalived** is Debian's, with adverts every 1 s (VRRP version 2), or every 60 or 10 ms (version 3), and
  priorities 150, 100 and 50.
- **consul lock** runs a script that binds the address, runs arping every 5 s, and removes the address
  when it is told to stop.

`
