package main

// The page's text, in Markdown.

const intro = `# Benchmarks

This page shows what a client sees when an owner fails, and what the agent costs. ` + "`make bench`" + ` measures
it in [a lab on one machine](#the-lab), by [this method](../internals/benchmark-method.md). A cell reads
"median / maximum (number of runs)"; equal figures appear once. The time after "keepalived" is the interval of its adverts.
`

const failuresText = `
A figure is the client's longest time without an answer, in milliseconds. "No answer" means none within %d s, and a dash
that the case is not measured. "Two owners" means that two hosts answer for the address, without a time if they still
do at the end of the run. ">" means that a run ended during a gap.`

const doubleText = ` consul-vip had two owners in %d of %d runs.
`

const outageText = `"keep" and "failover" are values of [` + "`on_outage`" + `](../guides/outages.md).

`

const othersText = "\"8 misses\" is a `host_check` with `misses = 8`, and \"5ms\" one with `interval = \"5ms\"` and `misses = 3`.\n\n"

const reactionText = `
After a foreign claim, consul-vip unbound the address in %s ms.
`

const framesText = `These are the most ARP frames, or pings, that a host with one address sent in one second. They include the runs with congestion
and with a source filter.

`

const labText = `
The hosts are network namespaces on one machine, so add the latency of a real network. The command was
` + "`go run ./integration/bench -bin bin/consul-vip`" + ` with these arguments:

`
