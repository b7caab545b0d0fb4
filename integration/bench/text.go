package main

// The page's text, in Markdown.

const intro = `# Benchmarks

` + "`make bench`" + ` writes this page in one run. It shows what a client sees when the owner of an address fails, and
what the agent costs. A cell reads "median / maximum (number of runs)"; equal figures appear once.
"–" means that the case does not apply or is not measured.

`

const laterText = `
This section is from a later run than the table at the top: %s, %s, Linux %s, %d cores,
` + "`%s`" + `.
`

const failuresText = `
Times are in milliseconds. Each host runs a Consul client agent. The three servers are separate machines, Consul has its
own network, and the segment of the addresses has a gateway. Only in the rows of Consul's leader each host runs a server,
which uses the same cable as the address. The first of these rows has no gateway. The second has one, and Consul's default
` + "`raft_multiplier`" + ` of 5.
`

const gapText = `The client sends an echo request every millisecond, or every 10 ms to each of a hundred addresses. A row with several
addresses shows the slowest. "Not taken over" means not within %d s, and "stays" that the address did not move.

`

const reactionText = `
consul-vip unbound the address %s ms after a foreign claim.
`

const doubleText = `An observer probes for each address every 10 ms, or every 50 ms if there are several.
This version of consul-vip had two owners in %d of %d runs.
`

const troubledText = `The table has the failures after which any program had two owners or left the address bound.
">" means that both hosts still had it at the end of the run.

`

const takenText = `After these failures the old owner may keep the address for a while. The client misses nothing while it still answers.

`

const framesText = `These are the most ARP or neighbor discovery frames that the port of any host sent in one second of any run,
its kernel's included. "Idle" begins 1.5 s after the start, so it has some of the first announcements.
"–" also stands for programs that ran side by side.

`

const method = `
## Method

Three hosts, a client and an observer are network namespaces on one machine, joined by a bridge.
A frame takes microseconds and a write to Consul about a millisecond, so add the latency of a real
network. No frames are lost. Consul's ` + "`raft_multiplier`" + ` is 1, unless a row says otherwise.

Each run starts all daemons anew, with another owner where possible. A daemon that exits is restarted
after a second, unless the failure hit it. A run starts again if the address moves before the failure.

- **consul-vip** has one ` + "`vip`" + ` block, a JSON log and otherwise the defaults. "5ms" adds
  ` + "`host_check` with `interval = \"5ms\"` and `misses = 3`" + `.
  "keep" and "failover" set ` + "`on_outage`" + `. "%[2]s" and "%[3]s" are those releases, built from commits %[4]s and %[5]s.
- **keepalived** is Debian's, with adverts every 1 s (VRRP version 2), or every 60 or 10 ms (version 3), and
  priorities 150, 100 and 50.
- **consul lock** runs a script that binds the address, runs arping every 5 s, and removes the address
  when it is told to stop.

| failure | action on the owner |
| --- | --- |
| planned stop | SIGTERM to the daemon |
| SIGKILL | to all its processes, except the script of ` + "`consul lock`" + ` |
| session destroyed | through Consul's API |
| cut-off from Consul | a firewall isolates the host's Consul agent |
| Consul is down for a minute | all three servers are killed, and started a minute later |
| during an outage | all three servers are killed 5 s before the failure, and stay down |
| host death | all cables are pulled and all processes killed |
| carrier loss | the address's cable is pulled |
| foreign claim | one announcement from an unknown MAC, which the client believes until it is corrected |
| service dies | a required check fails; it runs every 100 ms with ` + "`rise` and `fall`" + ` of 1 |

To save time, keepalived 1s and ` + "`consul lock`" + ` share their runs, each with its own address, and keepalived 10ms joins
them for SIGKILL and the foreign claim. The runs in which a program needs half a minute or more, or Consul is cut off, take
place in four labs at a time. All others have the machine to themselves.

A gap lasts from the first request that is not answered within 100 ms to the next one that is. A run ends at
least a second after the takeover. If the old host may keep the address, the run lasts at least %[1]d s after
the failure, and until the address is removed or %[1]d s have passed since the takeover.
`
