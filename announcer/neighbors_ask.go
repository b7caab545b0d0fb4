package announcer

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/announcer/internal/pace"
)

const (
	// ask pings the first pingedFirst hosts. It then sends requests in askWindows windows: see toAskIn. A window in which this
	// process was late does not count, but there are at most maxAskWindows.
	pingedFirst   = 2
	maxAsked      = 4
	askWindows    = 5
	maxAskWindows = 4 * askWindows
)

// ask pings two of the hosts, and then asks several by ARP, until answered is true or they have had enough time.
// answered gets the start time of the call. sent says that anybody could be asked. With a budget and without mayWait,
// ask only pings.
func (ns *neighbors) ask(ctx context.Context, hosts []*neighbor, mayWait bool, answered func(since time.Time) bool) (heard, sent bool) {
	began := time.Now()
	answeredNow := func() bool { return answered(began) }
	for _, n := range slices.Backward(hosts[:min(len(hosts), pingedFirst)]) { // the gateway last, because all hosts share it
		if ns.ping(n) && sleep(ctx, answerWindow) == nil && answeredNow() {
			return true, true
		}
	}
	if len(hosts) > maxAsked {
		hosts = slices.Concat(hosts[:pingedFirst], likeliestFirst(hosts[pingedFirst:]))
	}
	for window, silent := 0, 0; silent < askWindows && window < maxAskWindows; window++ {
		asked, anySent, err := ns.askOnce(ctx, toAskIn(window, hosts, ns.sender.budget.Limited()), mayWait)
		sent = sent || anySent
		if err != nil || sleep(ctx, answerWindow) != nil {
			return false, sent
		}
		if answeredNow() {
			return true, sent
		}
		if time.Since(asked) <= answerWindow+maxLate {
			silent++ // else an answer may wait unread
		}
	}
	return awaitSlow(ctx, hosts, answeredNow), sent
}

// toAskIn returns the hosts to ask in a window: the first maxAsked, and after the first window as many others in turn, because a
// whole rack may have lost power. With a budget it returns one host after the other.
func toAskIn(window int, hosts []*neighbor, capped bool) []*neighbor {
	switch {
	case capped && len(hosts) > 0:
		return hosts[window%len(hosts):][:1]
	case window == 0 || len(hosts) <= maxAsked:
		return hosts[:min(len(hosts), maxAsked)]
	}
	rest := hosts[maxAsked:]
	rest = rest[(window-1)*maxAsked%len(rest):]
	return slices.Concat(hosts[:maxAsked], rest[:min(len(rest), maxAsked)])
}

// likeliestFirst puts those hosts last that have left a request unanswered most recently. So the next call of ask continues
// with other hosts, and stays with one that answers.
func likeliestFirst(hosts []*neighbor) []*neighbor {
	failed := map[*neighbor]time.Time{}
	for _, n := range hosts {
		if asked := n.lastAsked(); asked.After(n.lastSeen()) {
			failed[n] = asked
		}
	}
	return slices.SortedStableFunc(slices.Values(hosts), func(a, b *neighbor) int { return failed[a].Compare(failed[b]) })
}

// awaitSlow waits for late answers, for as long as the slowest of the hosts last took. It ignores a time that is much older
// than another host's: a host that is rarely asked may have seemed slow only after a stall.
func awaitSlow(ctx context.Context, hosts []*neighbor, answered func() bool) bool {
	var latest time.Time
	for _, n := range hosts {
		_, at := n.timedAnswer()
		latest = later(latest, at)
	}
	var slowest time.Duration
	for _, n := range hosts {
		if took, at := n.timedAnswer(); latest.Sub(at) <= longestRoundTrip {
			slowest = max(slowest, took)
		}
	}
	for until := time.Now().Add(min(slowest, maxAnswer) - answerWindow); time.Now().Before(until); {
		if sleep(ctx, answerWindow) != nil {
			return false
		}
		if answered() {
			return true
		}
	}
	return false
}

// answerTime returns how long the host last took to answer. Without pings, a lost request makes that seem longer.
func (n *neighbor) answerTime() time.Duration {
	took, _ := n.timedAnswer()
	return took
}

// timedAnswer returns answerTime, and when it was measured.
func (n *neighbor) timedAnswer() (took time.Duration, at time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if (n.pings.drops || n.stopwatch.measured.IsZero()) && !n.reply.asked.IsZero() {
		return n.reply.at.Sub(n.reply.asked), n.reply.at
	}
	return n.stopwatch.roundTrip, n.stopwatch.measured
}

// askOnce sends a request to each host. It returns when it began to send, and whether any request was sent.
func (ns *neighbors) askOnce(ctx context.Context, hosts []*neighbor, mayWait bool) (asked time.Time, sent bool, err error) {
	res := ns.sender.budget.NoFrames()
	if mayWait {
		res, err = ns.sender.reserve(ctx, pace.Demand{Class: pace.CheckClass, Frames: len(hosts)})
		if err != nil {
			return asked, false, err
		}
		defer res.Release()
	}
	asked = time.Now()
	for _, n := range hosts {
		ns.ping(n) // to learn whether it drops them
		_, err := ns.request(ctx, res, n, urgentRank)
		if err != nil && !transient(err) {
			return asked, sent, err
		}
		sent = sent || err == nil
	}
	return asked, sent, nil
}

// witnesses returns all usable witnesses, for a caller that has no host to exclude.
func (ns *neighbors) witnesses(all Witnesses, source netip.Addr) *witnesses {
	return newWitnesses(ns, all, source, Host{}, func(net.HardwareAddr) bool { return false })
}
