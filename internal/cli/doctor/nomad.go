package doctor

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/system/nomad"
)

// nomadClient is what the Nomad client of this host found at its start or last reload, in its order.
type nomadClient struct {
	Addrs []nomadAddress

	api  nomad.API
	node string // its ID; empty if this host has no client
}

// nomadAddress is an address that Nomad gives to the ports of a host network.
type nomadAddress struct {
	Addr            netip.Addr
	Device, Network string
}

// nomadAddresses finds floating addresses that Nomad gives, or would give, to allocations. A client reads the addresses of
// its interface at its start, and from 1.11.2 on also at each reload. A port gets the first on which it is free. Linux lists IPv4 before
// IPv6, IPv4 addresses from the oldest and IPv6 addresses from the newest. No setting excludes one from the default network.
func nomadAddresses(f *Facts) []Finding {
	switch {
	case f.NomadErr != nil:
		return skipped("%v; set NOMAD_ADDR, NOMAD_TOKEN and NOMAD_CACERT as for the nomad command", f.NomadErr)
	case f.Nomad == nil || len(f.Nomad.Addrs) == 0:
		return ok("no Nomad client answers on this host")
	case len(f.Config.VIPs) == 0:
		return skipped("this host's addresses are unknown")
	}
	floating := f.floatingSet()
	floats := func(a nomadAddress) bool { return floating[a.Addr] }
	defaults := filter(f.Nomad.Addrs, func(a nomadAddress) bool { return a.Network == "default" })
	own := filter(defaults, func(a nomadAddress) bool { return !floats(a) })
	taken := filter(defaults, floats)
	switch {
	case len(own) > 0 && len(listedFirst(f.Links, own[0])) > 0:
		return []Finding{nomadFirst(f, own[0], len(taken) > 0)}
	case len(taken) > 0:
		return []Finding{{
			Status: Problem, Found: fmt.Sprintf("Nomad started or was reloaded while this host had %s, and takes it for the host's own", taken[0].Addr),
			Cost: "an allocation can get it, and is unreachable when it moves",
			Fix:  operate(f, "drain") + " && systemctl restart nomad && sleep 10 && " + operate(f, "undrain"),
		}}
	}
	for _, l := range f.Links {
		if len(own) > 0 && l.Name == own[0].Device && len(l.Ahead) > 0 && l.Ahead[0].Is4() == own[0].Addr.Is4() {
			return []Finding{{
				Status: Problem, Found: fmt.Sprintf("%s lists %s before the host's own address, which was added again later", l.Name, list(l.Ahead)),
				Cost: "if Nomad starts now, or is reloaded from 1.11.2 on, new allocations get the floating address, and are unreachable when it moves",
				Fix:  operate(f, "drain") + " && " + operate(f, "undrain"),
			}}
		}
	}
	return ok("Nomad gives allocations the host's own address")
}

// operate returns the command line of an operator's command for this configuration.
func operate(f *Facts, command string) string {
	if prefix := f.Config.Consul.Prefix; prefix != config.DefaultPrefix {
		return shell("consul-vip", command, "-prefix="+prefix)
	}
	return shell("consul-vip", command)
}

// listedFirst returns the floating addresses that Linux always lists before the first of the host's own.
func listedFirst(links []hostLink, first nomadAddress) []netip.Addr {
	i := slices.IndexFunc(links, func(l hostLink) bool { return l.Name == first.Device })
	if i < 0 || first.Addr.Is4() {
		return nil
	}
	// With an IPv4 address of the host's own, Nomad must be set to prefer IPv6.
	prefers6 := slices.ContainsFunc(links[i].Identity.Addrs, func(p netip.Prefix) bool { return p.Addr().Is4() })
	return links[i].floating(func(addr netip.Addr) bool { return addr.Is6() || !prefers6 })
}

// nomadFirst describes a host on which a floating address comes first whenever Nomad starts on its owner.
func nomadFirst(f *Facts, own nomadAddress, happened bool) Finding {
	addrs := list(listedFirst(f.Links, own))
	finding := Finding{
		Status: Problem, Found: fmt.Sprintf("if Nomad starts, or is reloaded from 1.11.2 on, while this host has %s, it takes that for the host's first address", addrs),
		Cost:  "new allocations get the floating address, and are unreachable when it moves",
		Fix:   fmt.Sprintf(`host_network "own" { cidr = %q }`, netip.PrefixFrom(own.Addr, own.Addr.BitLen())),
		Where: `Nomad's client block, with host_network = "own" in the ports of the jobs`,
	}
	if happened {
		finding.Found = fmt.Sprintf("Nomad started or was reloaded while this host had %s, and takes that for the host's first address", addrs)
	}
	floating := f.floatingSet()
	for _, a := range f.Nomad.Addrs {
		shared := func(b nomadAddress) bool { return b.Network == a.Network && floating[b.Addr] }
		if a.Network != "default" && a.Addr == own.Addr && !slices.ContainsFunc(f.Nomad.Addrs, shared) {
			finding.Status = Warning
			finding.Cost = "ports without a host_network get the floating address"
			finding.Fix = fmt.Sprintf("host_network = %q", a.Network)
			finding.Where = "the ports of the jobs"
		}
	}
	return finding
}
