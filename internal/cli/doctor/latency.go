package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
)

// latency finds the links whose witnesses are all too slow. Members count only where no gateway or named witness answers.
func latency(f *Facts) (findings []Finding) {
	for rest := filter(f.Pings, func(p pingedWitness) bool { return p.Count.Sent > 0 }); len(rest) > 0; {
		wire := rest[0].wire
		witnesses := filter(rest, func(p pingedWitness) bool { return p.wire == wire })
		rest = filter(rest, func(p pingedWitness) bool { return p.wire != wire })
		if gateways := filter(witnesses, func(p pingedWitness) bool { return p.gateway }); len(gateways) > 0 {
			witnesses = gateways
		}
		fastest := slices.MinFunc(witnesses, func(a, b pingedWitness) int { return cmp.Compare(a.RoundTrip, b.RoundTrip) })
		if fastest.RoundTrip < announcer.MaxRoundTrip {
			findings = append(findings, ok("%s answers within %s", fastest.Name, announcer.MaxRoundTrip)...)
			continue
		}
		findings = append(findings, Finding{
			Status: Warning,
			Found:  fmt.Sprintf("the fastest witness on %s is %s, and takes %s to answer", wire, fastest.Name, fastest.RoundTrip.Round(10*time.Millisecond)),
			Cost:   "a dead host may keep its addresses until Consul notices, and for another session_ttl",
			Fix:    "name a nearer station in host_check { witnesses }, or shorten the queues on the way",
		})
	}
	return findings
}
