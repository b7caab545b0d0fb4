package announcer

import "time"

// MaxRoundTrip is how long a witness may take to answer. The host check and the proof cannot rely on a slower one.
const MaxRoundTrip = maxAnswer

// warnIfSlow logs that even the fastest witness is too slow, before a failover depends on it. It warns again only after
// that witness has clearly recovered.
func (ws *witnesses) warnIfSlow() {
	var fastest *neighbor
	var least time.Duration
	for _, n := range ws.counting() {
		d := n.roundTrip()
		if d > 0 && time.Since(n.lastSeen()) < longestRoundTrip && (fastest == nil || d < least) {
			fastest, least = n, d
		}
	}
	switch {
	case fastest == nil:
	case least < MaxRoundTrip/2:
		fastest.loggedSlow.Store(false)
	case least >= MaxRoundTrip && !fastest.loggedSlow.Swap(true):
		ws.neighbors.log.Warn("the witness answers too slowly for a quick failover",
			"witness", fastest.host.Addr.String(), "round_trip", least.Round(time.Millisecond).String())
	}
}
