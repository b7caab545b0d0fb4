package peer

import (
	"net/netip"
	"slices"

	"github.com/consul-vip/consul-vip/internal/lib/printable"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// Survival says whether an address would survive the death of its owner's host. That takes a member that can take over, and either
// Consul's quorum or on_outage = "failover". With a nil quorum, only the members count.
func Survival(s *kv.State, vip string, quorum *kv.Quorum) kv.Survival {
	state, owner := s.Owner(vip)
	if state != kv.StatusHeld {
		return kv.Survival{}
	}
	byMembers, heirs := succession(s, vip, owner)
	if byMembers.Verdict == kv.WouldBeDown || quorum == nil {
		return byMembers
	}
	byConsul := quorumWithout(s, owner, quorum)
	if byConsul.Verdict != kv.Survives {
		byConsul = withoutQuorum(s, vip, heirs, byConsul)
	}
	if byConsul.Verdict == kv.Survives {
		return byMembers
	}
	return byConsul
}

// NeedsQuorum reports whether the [Survival] of an address may depend on Consul's quorum.
func NeedsQuorum(s *kv.State, vip string) bool {
	return Survival(s, vip, &kv.Quorum{Unknown: "not read"}).Verdict == kv.MaySurvive
}

var survives = kv.Survival{Verdict: kv.Survives}

func down(cause kv.Lack, reason string) kv.Survival {
	return kv.Survival{Verdict: kv.WouldBeDown, Cause: cause, Reason: reason}
}

func unknown(reason string) kv.Survival { return kv.Survival{Verdict: kv.MaySurvive, Reason: reason} }

// succession judges an address by the members alone. heirs are the members to which the address could go, at once or with its service.
func succession(s *kv.State, vip, owner string) (_ kv.Survival, heirs []string) {
	if s.Pin(vip) != "" {
		return down(kv.Pinned, "it is pinned"), nil
	}
	service := s.Service(vip)
	instances := 1
	var replicas, unsure, obstacles []string
	for _, i := range s.Interests(vip) {
		if i.Node == owner {
			continue
		}
		if i.Service == service {
			instances++
		}
		m := s.Members[i.Node]
		_, eligible := m.VIPs[vip]
		// A failing check makes a member ineligible, rather than unfit, only with when_none_fit = "release".
		switch means := s.IneligibleMeans(vip, i.Node); {
		case s.Drained(i.Node):
			obstacles = append(obstacles, i.Node+" is drained")
		case s.MayBeDead(i.Node):
			obstacles = append(obstacles, i.Node+" does not answer")
		case means.DeclinedBy == kv.ByHTTP:
			replicas = append(replicas, i.Node)
		case means.Declined && means.DeclinedBy == "":
			unsure = append(unsure, i.Node)
		case !eligible:
			obstacles = append(obstacles, i.Node+" cannot take it")
		case m.IsUnfit(vip):
			obstacles = append(obstacles, i.Node+" is not fit")
		default:
			heirs = append(heirs, i.Node)
		}
	}
	switch {
	case s.Filtered: // a pin or a drain may be hidden, as well as a standby
		return unknown(kv.ErrIncomplete.Error()), heirs
	case heirs != nil:
		return survives, heirs
	case replicas != nil:
		return kv.Survival{Verdict: kv.FollowsService, Reason: "its standbys answer with status 503, as a database's replicas do"}, replicas
	case unsure != nil:
		return unknown("the agent on " + printable.List(unsure, printable.Few) + " is too old to report whether its service is a replica or is dead"), unsure
	case service != "" && instances == 1:
		return kv.Survival{Verdict: kv.FollowsService, Reason: "its service has one instance"}, nil
	case obstacles == nil:
		return down(kv.NoStandby, "no other member has it"), nil
	}
	return down(kv.NoFitStandby, printable.List(obstacles, printable.Few)), nil
}

// quorumWithout judges whether Consul would keep its quorum without an owner's host. It knows that host by the address of
// its Consul agent.
func quorumWithout(s *kv.State, owner string, q *kv.Quorum) kv.Survival {
	agent := s.Members[owner].Agent
	users := 0
	for node := range s.Members {
		if s.Members[node].Agent == agent {
			users++
		}
	}
	switch host := agent.Host(); {
	case !host.IsValid():
		return unknown("the owner has not published the address of its Consul agent")
	case users > 1:
		return unknown("the owner shares its Consul agent, which may run on another host")
	case q.Servers != nil && !slices.Contains(q.Servers, host):
		return survives
	case q.Unknown != "":
		return unknown("the quorum is unknown: " + q.Unknown)
	case q.Outlives(host):
		return survives
	}
	return down(kv.NoQuorum, "Consul would lose its quorum")
}

// withoutQuorum judges an address for which Consul's quorum would be lost, or may be, as the verdict lost says. The address
// survives that if on_outage = "failover" is in effect, and one of the heirs has a witness.
func withoutQuorum(s *kv.State, vip string, heirs []string, lost kv.Survival) kv.Survival {
	addr, err := netip.ParseAddr(vip)
	if err != nil || heirs == nil || s.NoFailover(vip) != nil {
		return lost
	}
	verdict := lost
	if lost.Verdict == kv.WouldBeDown {
		verdict.Reason += `, and on_outage = "failover" has no witness`
	}
	for _, node := range heirs {
		for _, l := range linksFor(s, addr, node) {
			switch {
			case hasWitness(s, addr, node, l):
				return survives
			case l.Witnesses == nil && lost.Verdict == kv.WouldBeDown:
				verdict = unknown(lost.Reason + ", and the agent on " + node + " is too old to report its witnesses")
			}
		}
	}
	return verdict
}

// linksFor returns the links on which a member may have an address. A member does not publish which link that is, so the subnet
// of the address or of its owner decides. An address that is routed to hosts without a common subnet may be on any link.
func linksFor(s *kv.State, addr netip.Addr, node string) []kv.DescribedLink {
	links := s.Members[node].Links
	owner, _ := netip.ParseAddr(s.Locks[addr.String()].Record.Host)
	for _, near := range []netip.Addr{addr, owner} {
		for i, l := range links {
			if hasSubnet(l, near) {
				return links[i : i+1]
			}
		}
	}
	return links
}

// hasWitness reports whether a standby's link has a witness of an address's IP version when the owner is dead. It judges from the
// member keys, on any system, what Local.Witnesses finds on the standby itself.
func hasWitness(s *kv.State, addr netip.Addr, standby string, l kv.DescribedLink) bool {
	counts := func(witness netip.Addr) bool {
		return witness.BitLen() == addr.BitLen() && s.Locks[witness.String()].Session == "" // a floating address may move to the standby
	}
	if counts(l.Gateway) || counts(l.Gateway6) || slices.ContainsFunc(l.Witnesses, counts) {
		return true
	}
	answers := func(other kv.DescribedLink) bool {
		ofVersion := counts(other.LinkLocal) || slices.ContainsFunc(other.Addrs, func(own netip.Prefix) bool { return counts(own.Addr()) })
		return ofVersion && SharesSegment(other, l.Addrs)
	}
	_, owner := s.Owner(addr.String())
	for node := range s.Members {
		if node != owner && node != standby && slices.ContainsFunc(s.Members[node].Links, answers) {
			return true
		}
	}
	return false
}
