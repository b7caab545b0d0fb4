package vip

import (
	"net"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/hostwatch"
	"github.com/consul-vip/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/lease"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// succession is how this host has come to hold the lock: what the record said of the previous owners, and whether the lock was
// stolen, resumed or adopted. Each hold has one.
type succession struct {
	lock     lockView
	previous kv.Record
	owner    kv.Owner      // the previous owner's host, as the record in previous describes it
	before   []kv.Before   // the hosts whose kernels may still have the address
	vacant   bool          // no member has had the address for a while, so any machine may have taken it
	stranger *kv.Contested // a stranger that had the address in the last minutes, or nil
	victim   *victim       // nil unless the lock was stolen
	commit   time.Duration // how long the write that acquired the lock took
	resumed  bool          // a keeper on this host has served the address, which is still bound
	adopted  bool          // the previous process has served the address, and this process goes on serving it
}

// newSuccession describes a lock that was just acquired. dead is the host check's latest verdict on the previous owner, or nil.
func newSuccession(lock lockView, held *lease.Acquisition, dead *hostwatch.Dead) *succession {
	s := &succession{lock: lock, previous: held.Previous, owner: held.Previous.Owner, before: held.Before, vacant: held.Vacant, stranger: held.Contested, commit: held.Committed}
	if held.TookFrom != "" {
		s.victim = victimOf(held, s.owner, dead)
	}
	return s
}

// fields returns what the record says, as log fields.
func (s *succession) fields() (fields []any) {
	switch s.previous.State {
	case kv.RecordUnknown:
	case kv.RecordHandover:
		fields = []any{"transferred_by", s.previous.From, "record", string(s.previous.State)}
	default:
		fields = []any{"previous_owner", s.previous.Node, "record", string(s.previous.State)}
	}
	if s.stranger != nil {
		fields = append(fields, "contested_by", s.stranger.MAC)
	}
	if s.victim != nil {
		fields = append(fields, "took_from", s.victim.node)
	}
	return fields
}

// handedOver reports whether the previous owner has transferred the lock, and still serves until it sends the released frame.
func (s *succession) handedOver() bool {
	return s.previous.State == kv.RecordHandover && s.previous.At == nil && len(s.before) > 0
}

// awaitsReleased reports whether before includes a previous owner that hands the address over, and so will send a released frame.
func (s *succession) awaitsReleased(before []kv.Before) bool {
	return s.handedOver() && slices.ContainsFunc(before, func(b kv.Before) bool { return b.Node == s.previous.From })
}

// releasedOwner returns the owner that has handed the address over, if its released frame has removed that owner from before.
func (s *succession) releasedOwner(before []kv.Before) []kv.Before {
	if !s.handedOver() || s.awaitsReleased(before) {
		return nil
	}
	owner, _ := split(s.before, func(b kv.Before) bool { return b.Node == s.previous.From })
	return owner
}

// ttlBegan returns the time from which the previous owners' TTLs count. This is the release of the lock if the record dates it, and
// otherwise the time at which this host acquired the lock.
func (s *succession) ttlBegan(acquired time.Time) time.Time {
	if at := s.previous.At; s.previous.State == kv.RecordReleased && at != nil && at.Before(acquired) {
		return *at
	}
	return acquired
}

// strangerMAC returns the MAC of the stranger that the record names. It returns nil if there is no stranger, or if the MAC belongs
// to one of the previous owners in before.
func (s *succession) strangerMAC(before []kv.Before) net.HardwareAddr {
	if s.stranger == nil {
		return nil
	}
	mac, _ := net.ParseMAC(s.stranger.MAC)
	for _, b := range before {
		if peer.Station(b.Owner).Has(mac) {
			return nil
		}
	}
	return mac
}

// previousNode returns the previous owner's name, or an empty string if there is none or it is unknown.
func (s *succession) previousNode() string {
	switch {
	case s.previous.State == kv.RecordHandover:
		return s.previous.From
	case s.victim != nil:
		return s.victim.node
	}
	return s.previous.Node
}

// stillContested returns the outcome when a known stranger claims the address again, or keeps answering probes. The outcome ends
// the hold but not the process, and counts one more try for the lock's record.
func (s *succession) stillContested(claim announcer.Claim) outcome {
	tries := 1
	if s.stranger != nil {
		tries = s.stranger.Tries + 1
	}
	return outcome{
		how:       contested,
		err:       &ConflictError{Addr: claim.Addr, MAC: claim.MAC, Received: claim.Received},
		contested: &kv.Contested{MAC: claim.MAC.String(), Tries: tries},
	}
}

// victim is the owner from which this host has stolen the lock.
type victim struct {
	node string
	host announcer.Host
	dead hostwatch.Dead
	// missSuffices says that no proof is needed if the host check has just asked the victim's host and got no answer (a miss). That
	// is so if the lock's record has the host's MAC, and there is no other previous owner. The miss must be recent at the bind, so
	// it does not matter how long ago Consul committed the steal.
	missSuffices bool
}

// victimOf returns the victim of a stolen lock. d is the host check's latest verdict, or nil.
func victimOf(held *lease.Acquisition, owner kv.Owner, d *hostwatch.Dead) *victim {
	n := &victim{node: held.TookFrom, host: peer.Station(owner)}
	if d != nil && d.Session == held.Previous.Session {
		n.dead = *d
		n.missSuffices = len(held.Before) == 1 && len(n.host.MACs) > 0
	}
	return n
}

// silence returns the host check's verdict on the victim, as evidence that the bind checks again.
func (n *victim) silence() silence {
	return silence{hosts: []announcer.Host{n.host}, since: n.dead.Since, verdict: &n.dead}
}

// takeoverFacts are what a takeover knows when it decides who may have the address.
type takeoverFacts struct {
	previous  kv.Record   // the record that was found when the lock was acquired
	before    []kv.Before // the hosts whose kernels may still have the address
	departed  []kv.Before // the record's silent owners that have left the cluster for good
	vacant    bool        // no member has had the address for a while, so any machine may have taken it
	contested bool        // a stranger had the address in the last minutes
	stolen    bool        // the lock was stolen from a host that does not answer
	askedAll  bool        // the clearance of on_outage = "failover" has asked every member whether it serves
	capped    bool        // max_arp_rate is set
}

// releaseKind says whether and when the owner that transferred the lock has released the address.
type releaseKind int

const (
	notReleased     releaseKind = iota // no released frame has arrived, or the lock was not transferred
	releasedOnReady                    // the owner has released the address in answer to this host's ready frame
	releasedEarly                      // the owner has released the address before ready, so nobody has announced it since
)

// decision says who may have the address, and how a takeover rules them out.
type decision struct {
	owners  []kv.Before // the previous owners that must be ruled out
	probed  []kv.Before // owners, plus an unknown host if the address was vacant, so that probes are broadcast
	silent  []kv.Before // previous owners that need not be ruled out, but may return
	keepers []kv.Before // earlier owners that were already silent at the last takeover, and may still serve without the lock
	needs   need
}

// need is the evidence that a takeover needs before it binds the address.
type need int

const (
	needNothing need = iota
	needMiss         // a recent miss of the host check, and no frame from decision.keepers; failing that, a proof
	needProof        // a proof of release on the wire
)

// decide returns who may still have the address, and what evidence the takeover needs before it binds. r says whether the owner
// that hands over has released the address. decide reads only its arguments.
func decide(f takeoverFacts, r releaseKind) (d decision) {
	d.owners = f.before
	d.silent = f.previous.Silent
	switch {
	case r == releasedEarly: // a silent owner may be back, and be the only host with the address
		recent, lapsed := split(f.otherSilent(), isRecent)
		d.owners = append(f.others(), recent...)
		d.silent = lapsed
	case r == releasedOnReady:
		d.owners = f.others()
	case !f.askedAll && slices.ContainsFunc(f.previous.Silent, f.mayStillKeep):
		// An owner before the last one was silent when it was replaced, but may be back as a keeper. If the last owner has yielded to
		// this keeper during an outage, the lock's record does not show it. So the keeper must be ruled out too.
		d.keepers, d.silent = split(f.previous.Silent, f.mayStillKeep)
		d.owners = slices.Concat(f.before, d.keepers)
	case f.vacant, f.contested:
		// An unknown machine may have the address, so the probes are broadcast. Even the owners whose lifetime has ended stay listed,
		// because their answers would otherwise count as a conflict.
	case f.previous.State == kv.RecordReleased:
		d.owners, d.silent = split(f.before, isRecent)
	}
	d.probed = d.owners
	if unknown := (kv.Before{}); f.vacant && !slices.Contains(d.owners, unknown) {
		d.probed = append(slices.Clip(d.owners), unknown)
	}
	switch {
	case len(d.probed) == 0 && !f.contested:
		d.needs = needNothing
	case f.stolen && (len(d.keepers) == 0 || f.capped): // under max_arp_rate, a proof takes many seconds for each address
		d.needs = needMiss
	default:
		d.needs = needProof
	}
	return d
}

// otherSilent returns the record's silent owners, but leaves out this host in a handover. An owner on another segment hears no
// previous owner, so when it hands the address back, its record wrongly lists this host as silent.
func (f takeoverFacts) otherSilent() []kv.Before {
	if f.previous.State != kv.RecordHandover {
		return f.previous.Silent
	}
	return f.previous.PreviousOwners().Without(f.previous.Node).Silent
}

// others returns the hosts whose kernels may have the address after the released frame of a handover.
func (f takeoverFacts) others() []kv.Before {
	return slices.DeleteFunc(slices.Clone(f.before), func(b kv.Before) bool { return b.Node == f.previous.From })
}

func (f takeoverFacts) mayStillKeep(b kv.Before) bool {
	return isKeeper(b) && !slices.Contains(f.departed, b)
}

// departed returns the silent owners that have no member key any more, so that a takeover need not rule them out. The members
// delete a host's key after ten minutes in which they have not heard the host. Without this rule, a scrapped host would delay every
// failover for ever.
func departed(silent []kv.Before, keys *kv.State, mode config.Takeover) []kv.Before {
	if keys == nil || keys.Filtered || mode == config.TakeoverStrict {
		return nil
	}
	gone, _ := split(silent, func(b kv.Before) bool {
		return keys.Members[b.Node].Session == "" && keys.Former[b.Node].Index == 0
	})
	return gone
}

func isRecent(b kv.Before) bool { return !b.Lapsed }

func isKeeper(b kv.Before) bool { return b.Keep != "" }

// split divides previous owners into those that match and the rest.
func split(owners []kv.Before, match func(kv.Before) bool) (matching, rest []kv.Before) {
	for _, b := range owners {
		if match(b) {
			matching = append(matching, b)
		} else {
			rest = append(rest, b)
		}
	}
	return matching, rest
}
