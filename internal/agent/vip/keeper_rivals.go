package vip

import (
	"bytes"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/lease/kv"
)

const (
	// rivalInterval is how often a keeper probes its own address, so that two keepers find each other when a partition heals.
	rivalInterval = time.Second
	// rivalYields is the time in which the keeper with the greater MAC has probed, heard an answer and unbound.
	rivalYields = rivalInterval * 3 / 2
)

// rivals are the other members that serve a kept address, because they took over during a network partition. It is safe for
// concurrent use.
type rivals struct {
	silent []kv.Before // previous owners that may keep, and are no members any more

	mu          sync.Mutex       // guards all following fields
	first, last time.Time        // of the current series of claims
	claimant    net.HardwareAddr // of the last claim
}

// outlasts reports whether the keeper with the MAC own continues in spite of a claim. Of two keepers, the one with the greater MAC
// yields at once. If the claims go on for rivalYields, their sender probably has the lock, so the keeper with the smaller MAC
// yields too.
func (r *rivals) outlasts(own net.HardwareAddr, claim announcer.Claim, keys *kv.State) bool {
	known := peer.MemberWith(keys, claim.MAC) != "" || mayKeep(r.silent, claim.MAC)
	if !known || bytes.Compare(own, claim.MAC) > 0 {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if claim.Received.Sub(r.last) > rivalInterval+rivalYields {
		r.first = claim.Received
	}
	r.last, r.claimant = claim.Received, claim.MAC
	return r.last.Sub(r.first) < rivalYields
}

// withClaimant adds the sender of a recent claim to the hosts that the keeper asks. If that sender holds the lock, the keeper
// must yield. But that takes a series of claims, and the holder's announcements alone are too far apart.
func (r *rivals) withClaimant(hosts []announcer.Host) []announcer.Host {
	r.mu.Lock()
	defer r.mu.Unlock()
	listed := slices.ContainsFunc(hosts, func(h announcer.Host) bool { return h.Has(r.claimant) })
	if listed || time.Since(r.last) > rivalInterval+rivalYields {
		return hosts
	}
	return append(hosts, announcer.Host{MACs: []net.HardwareAddr{r.claimant}})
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
