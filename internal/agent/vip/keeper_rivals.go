package vip

import (
	"bytes"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/internal/lib/latest"
	"github.com/consul-vip/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/lease/kv"
)

const (
	// rivalInterval is how often a keeper probes its own address, so that two keepers find each other when a partition heals.
	rivalInterval = time.Second
	// rivalYields is the time in which the keeper with the greater MAC has probed, heard an answer and unbound.
	rivalYields = rivalInterval * 3 / 2
	// seriesGap is the pause that ends a series of claims.
	seriesGap = rivalInterval + rivalYields
)

// rivals are the other members that serve a kept address, because they took over during a network partition. It is safe for
// concurrent use.
type rivals struct {
	silent []kv.Before // previous owners that may keep, and are no members any more
	met    latest.Wake // set by a claim that has to be confirmed

	mu          sync.Mutex       // guards all following fields
	first, last time.Time        // of the current series of claims
	claimant    net.HardwareAddr // of the last claim
}

// outlasts reports whether the keeper with the MAC own continues in spite of a claim. Of two keepers, the one with the greater MAC
// yields at once. If the claims go on for rivalYields, their sender probably has the lock, so the keeper with the smaller MAC
// yields too.
//
// A keeper that probes never yields to the first claim. A switch may have sent it, in the name of a host that has let go.
func (r *rivals) outlasts(own net.HardwareAddr, claim announcer.Claim, keys *kv.State, probes bool) bool {
	if peer.MemberWith(keys, claim.MAC) == "" && !mayKeep(r.silent, claim.MAC) {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	begins := claim.Received.Sub(r.last) > seriesGap
	r.last, r.claimant = claim.Received, claim.MAC
	if begins {
		r.first = claim.Received
	}
	if begins && probes {
		r.met.Set()
		return true
	}
	return bytes.Compare(own, claim.MAC) <= 0 && r.last.Sub(r.first) < rivalYields
}

// toAsk returns the hosts that the keeper asks at their MACs, and whether it also broadcasts a probe. After a claim it asks the
// sender instead of everybody, so that only that host can continue the series.
func (r *rivals) toAsk(silent []announcer.Host) (hosts []announcer.Host, broadcast bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.last) > seriesGap {
		return silent, true
	}
	if !slices.ContainsFunc(silent, func(h announcer.Host) bool { return h.Has(r.claimant) }) {
		silent = append(silent, announcer.Host{MACs: []net.HardwareAddr{r.claimant}})
	}
	return silent, false
}

// lastHeard returns when a rival was last heard, given the time of another host's last probe.
func (r *rivals) lastHeard(probed time.Time) time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	if probed.After(r.last) {
		return probed
	}
	return r.last
}
