package doctor

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/netif"
)

func configuration(f *Facts) (findings []Finding) {
	switch {
	case f.Inferred && len(f.Config.VIPs) == 0:
		return skipped("there is no configuration, and no agent on this host has joined; use -config to check the addresses too")
	case f.Inferred:
		return skipped("there is no configuration; assuming the defaults, and the running agent's addresses: %s", list(f.floating()))
	}
	for _, w := range f.Config.Warnings {
		findings = append(findings, Finding{Status: Warning, Found: w.Position + ": " + w.Summary, Fix: w.Detail})
	}
	if f.Task != nil {
		return orOK(findings, "valid in Nomad's allocation %.8s", f.Task.allocation())
	}
	return orOK(findings, "valid")
}

// kernel finds a release of Linux that stores neither the protocol nor the metric of an address.
func kernel(f *Facts) []Finding {
	if !older(f.Kernel, 4, 18) {
		return ok("Linux %s", f.Kernel)
	}
	return []Finding{{
		Status: Warning, Found: fmt.Sprintf("Linux %s drops the tag by which the agent recognizes its addresses", f.Kernel),
		Cost: "after a crash, the agent takes its leftover address for another program's until dead_man has passed",
		Fix:  "upgrade to Linux 4.18 or newer",
	}}
}

// capabilities judges those of the agent, which may be another user's process.
func capabilities(f *Facts) []Finding {
	const cost = "the agent exits with code 1"
	_, runs := f.member()
	switch {
	case runs:
		return ok("the running agent has CAP_NET_ADMIN and CAP_NET_RAW")
	case f.Sandbox != nil && f.Sandbox.Network:
		return ok("the unit grants CAP_NET_ADMIN and CAP_NET_RAW")
	case f.Sandbox != nil:
		return []Finding{{
			Status: Problem, Found: "the unit does not grant CAP_NET_ADMIN and CAP_NET_RAW", Cost: cost,
			Fix: "AmbientCapabilities=CAP_NET_ADMIN CAP_NET_RAW, and the same for CapabilityBoundingSet", Where: "systemctl edit consul-vip",
		}}
	case f.Capabilities != nil:
		return []Finding{{
			Status: Problem, Found: "this user lacks CAP_NET_ADMIN or CAP_NET_RAW", Cost: "if this user starts it, " + cost,
			Fix: "start the agent by its systemd unit or Nomad job, which grant both, or as root",
		}}
	}
	return ok("this user has CAP_NET_ADMIN and CAP_NET_RAW")
}

func interfaces(f *Facts) (findings []Finding) {
	if len(f.Unplaced) > 0 {
		findings = append(findings, unplaced(f))
	}
	for _, l := range f.Links {
		faults := linkFaults(l)
		if l.Ambiguous != nil && !f.Inferred {
			faults = append(faults, Finding{
				Status: Warning, Found: fmt.Sprintf("%v; the agent takes %s", l.Ambiguous, l.Name),
				Cost: "the choice depends on the order of the routes, so a restart may change it",
				Fix:  fmt.Sprintf("interface = %q", l.Name), Where: "the vip block",
			})
		}
		findings = append(findings, orOK(faults, "%s for %s", l.Name, list(l.floating(netip.Addr.IsValid)))...)
	}
	return findings
}

func unplaced(f *Facts) Finding {
	_, runs := f.member()
	starts := runs || len(f.Links) > 0 // an agent without any interface may refuse to
	missing := filter(f.Unplaced, func(u unplacedAddress) bool { return !u.Elsewhere || !starts })
	switch {
	case len(missing) == 0:
		return Finding{Status: OK, Found: "only other members have the subnet of " + list(f.Unplaced)}
	case f.Inferred:
		return Finding{Status: Skipped, Found: "only the configuration names the interface of " + list(missing)}
	case errors.Is(missing[0].Err, netif.ErrAmbiguous):
		return Finding{
			Status: Problem, Found: fmt.Sprintf("the agent cannot choose an interface for %s: %v", list(missing), missing[0].Err),
			Cost: "this host cannot take these addresses", Fix: `interface = "NAME"`, Where: "the vip block",
		}
	case f.Keys == nil && f.Agent != nil:
		return Finding{Status: Skipped, Found: fmt.Sprintf("no interface for %s, and the members that may have the subnet are unknown", list(missing))}
	case missing[0].Elsewhere:
		return Finding{
			Status: Problem, Found: fmt.Sprintf("no interface for %s: only other members have the subnet", list(missing)),
			Cost: "this host cannot take these addresses", Fix: "run the agent only on the hosts of that subnet",
		}
	}
	return Finding{
		Status: Problem, Found: fmt.Sprintf("no interface for %s: %v", list(missing), missing[0].Err),
		Cost: "this host cannot take these addresses", Where: "the vip block",
		Fix: `correct the address; set interface = "NAME" only for an address that is routed to this segment, and in no host's subnet`,
	}
}

func linkFaults(l hostLink) (findings []Finding) {
	const macLength = 6
	if len(l.MAC) != macLength {
		return []Finding{{
			Status: Problem, Found: l.Name + " is not an Ethernet interface", Cost: "the agent exits with code 1",
			Fix: `interface = "NAME", or bind = false`, Where: "the vip block",
		}}
	}
	if !l.Up {
		findings = append(findings, Finding{
			Status: Problem, Found: l.Name + " is down or has no carrier", Cost: "this host takes none of its addresses",
			Fix: shell("ip", "link", "set", l.Name, "up"),
		})
	}
	foreign := filter(l.Foreign, func(addr netip.Addr) bool { return !l.onlyAddress(addr) }) // the check "addresses" reports the rest
	if len(foreign) > 0 {
		findings = append(findings, Finding{
			Status: Problem, Found: "another program has bound " + list(foreign),
			Cost: "this host cannot take the address, and answers for it whichever host owns it",
			Fix:  "remove it from this host's network configuration, or stop the program, such as keepalived",
		})
	}
	if len(l.Identity.Addrs) == 0 && len(foreign) == len(l.Foreign) {
		findings = append(findings, Finding{
			Status: Warning, Found: l.Name + " has no address of its own",
			Cost: "other hosts cannot check this one, so its death takes Consul about 6 s to notice",
			Fix:  "give " + l.Name + " an address in a subnet that all hosts share",
		})
	}
	if l.Up && len(l.floating(netip.Addr.Is6)) > 0 && !l.Identity.LinkLocal.IsValid() {
		findings = append(findings, Finding{
			Status: Warning, Found: l.Name + " has no IPv6 link-local address",
			Cost: "other hosts cannot probe this one by IPv6, so takeovers are slower",
			Fix:  shell("sysctl", "-w", sysctlName("ipv6", l.Name, "addr_gen_mode")+"=0"),
		})
	}
	return findings
}

// listeners finds services that can start only on the owner, or that do not listen on their floating address.
func listeners(f *Facts) (findings []Finding) {
	if len(f.Links) == 0 {
		return nil
	}
	for _, u := range f.Unserved {
		findings = append(findings, Finding{
			Status: Warning, Found: fmt.Sprintf("the service %s accepts connections at %s, but not at %s", u.Service, u.Own, u.Floating),
			Cost: "its check passes, but clients of the floating address do not reach it",
			Fix:  "make it listen on all addresses; under Nomad, use the host's network, and NOMAD_PORT_<label> instead of NOMAD_ADDR_<label>",
		})
	}
	for _, l := range f.Listeners {
		nonlocal := nonlocalBind4
		if l.Addr().Is6() {
			nonlocal = nonlocalBind6
		}
		if f.Sysctls[nonlocal] == 0 {
			return append(findings, Finding{
				Status: Warning, Found: fmt.Sprintf("a service listens on %s instead of all addresses", l),
				Cost: "unless it uses IP_FREEBIND, it cannot start on a standby, and connections are refused after a move",
				Fix:  shell("sysctl", "-w", nonlocal+"=1"),
			})
		}
	}
	return orOK(findings, "no TCP listener depends on a floating address")
}

// witness checks that the host check has a witness. One other member is not enough, because that is the host being checked.
func witness(f *Facts) (findings []Finding) {
	for _, l := range f.Links {
		var needed []announcer.Family
		for _, family := range []announcer.Family{announcer.IPv4, announcer.IPv6} {
			if slices.ContainsFunc(l.VIPs, func(v config.VIP) bool { return v.HostCheck.Misses > 0 && announcer.FamilyOf(v.Addr()) == family }) {
				needed = append(needed, f.checkedBy(l, family))
			}
		}
		for _, family := range slices.Compact(needed) {
			switch w := f.witnessesOn(l, family); {
			case w.Gateway.Addr.IsValid():
				findings = append(findings, ok("the gateway %s on %s", w.Gateway.Addr, l.Name)...)
			case len(w.Named) > 0:
				findings = append(findings, ok("the witness %s on %s", w.Named[0].Addr, l.Name)...)
			case len(w.Others) > 1:
				findings = append(findings, ok("%d other members on %s (%s)", len(w.Others), l.Name, family)...)
			case f.Keys == nil || f.Keys.Filtered:
				findings = append(findings, skipped("%s has no %s gateway, and the members are unknown", l.Name, family)...)
			default:
				findings = append(findings, Finding{
					Status: Problem, Found: fmt.Sprintf("%s has no %s gateway, and fewer than two other members", l.Name, family),
					Cost: "the host check has no effect: a dead host keeps its addresses for about 6 s, until Consul notices",
					Fix:  "name a machine in host_check { witnesses }, or start a third member, or add a default route through " + l.Name + ", or accept it with host_check { misses = 0 }",
				})
			}
		}
	}
	return findings
}
