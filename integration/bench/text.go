package main

// The page's text, in Markdown.

import "github.com/consul-vip/consul-vip/integration/lab"

const intro = `# Benchmarks

` + "`make bench`" + ` writes this page. It shows what a client sees when the owner of an address fails.
Times are in milliseconds, as "median / 90th percentile (maximum)"; equal figures appear once.
"–" means that the failure does not apply.

`

const gapText = `The client sends an echo request every millisecond. "Not taken over" means not within %d s,
or %d s for a killed or frozen ` + "`consul lock`" + `. "Stays" means that the address did not move. A group has
a client for each address, and its row shows the slowest.

`

const reactionText = `
consul-vip unbound the address %s ms after a foreign claim.
`

const doubleText = `An observer probes for each address every 10 ms, or every 50 ms for a hundred addresses.
consul-vip had two owners in %d of %d runs.
`

const troubledText = `The table has the failures after which any program had two owners or left the address bound.
">" means that both hosts still had it at the end of the run.

`

const manyText = `Each address has a client that sends a request every 10 ms. "All back" is the time until another
host has answered for the last address.

`

const takenText = `The client misses nothing while the old owner still answers.

`

const webText = "`wrk`" + ` sends requests to nginx on four connections at a time, with a new connection for each.
Counts are sums over all runs. Waiting for a connection shows as a gap, not as a slow request.

`

const framesText = `These are the most ARP or neighbor discovery frames that the port of any host sent in one second of any run,
its kernel's included. "Idle" begins 1.5 s after the start, so it has some of the first announcements.
"–" also stands for programs that ran side by side.

`

const phasesText = `These are from the log of the successor.

`

const method = `Three hosts, a client and an observer are network namespaces on one machine, joined by a bridge.
A frame takes microseconds and a write to Consul about a millisecond, so add the latency of a real
network. No frames are lost. Consul's ` + "`raft_multiplier`" + ` is 1.

Each run starts all daemons anew, with another owner where possible. A daemon that exits is restarted
after a second, unless the failure hit it.

- **consul-vip** has one ` + "`vip`" + ` block, a JSON log and otherwise the defaults. "10ms" adds
  ` + "`host_check`" + ` with ` + "`interval = \"10ms\"` and `misses = 5`" + `, and "5ms" with ` + "`\"5ms\"` and `3`" + `.
  "keep" sets ` + "`on_outage = \"keep\"`" + `. "` + releaseVersion + `" is that release, built from commit ` + releaseCommit + `.
- **keepalived** is Debian's, with adverts every 1 s (VRRP version 2), 100 ms or 10 ms (version 3), and
  priorities 150, 100 and 50. It needs no Consul, so it is measured once.
- **consul lock** runs a script that binds the address, runs arping every 5 s, and removes the address
  when it is told to stop.

| failure | action on the owner |
| --- | --- |
| planned stop | SIGTERM to the daemon |
| SIGKILL | to all its processes, except the script of ` + "`consul lock`" + ` |
| SIGSTOP | to all its processes |
| session destroyed, key deleted | through Consul's API |
| cut-off from Consul | a firewall isolates the host's Consul agent |
| Consul is down for a minute | all three servers are killed, and started a minute later; measured a tenth as often |
| host death | all cables are pulled and all processes killed; the host is not Consul's leader unless the row says so |
| carrier loss | the address's cable is pulled |
| foreign claim | one announcement from an unknown MAC, which the client believes until it is corrected |
| service dies | a required check fails; it runs every 100 ms with ` + "`rise` and `fall`" + ` of 1 |

Planned stops and all runs of consul-vip are measured alone. Takeovers of other programs that take seconds
are measured side by side, each with its own address.

A gap lasts from the first request that is not answered within 100 ms to the next one that is. A run ends at
least a second after the takeover. If the old host may keep the address, the run lasts at least %[1]d s after
the failure, and until the address is removed or %[1]d s have passed since the takeover.
`

// worldTexts is what the page says about a world.
type worldTexts struct {
	title  string
	consul string // how Consul runs
}

var worlds = map[lab.World]worldTexts{
	lab.Clients: {
		title: "Client agents on the hosts (`clients`)",
		consul: `Each host runs a Consul client agent. The three servers are separate machines, Consul has its own
network, and the segment of the addresses has a gateway.`,
	},
	lab.ServersOnHosts: {
		title:  "Servers on the hosts (`servers`)",
		consul: `Each host runs a Consul server, which uses the same cable as the address. There is no gateway.`,
	},
}
