package doctor

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/consul-vip/consul-vip/config"
)

const (
	nonlocalBind4 = "net.ipv4.ip_nonlocal_bind"
	nonlocalBind6 = "net.ipv6.ip_nonlocal_bind"
	optmemMax     = "net.core.optmem_max"
	// groupSize is how much of optmem_max the solicited-node group of an IPv6 address takes, in bytes.
	groupSize = 56
)

// ipv4 returns the value that applies to an interface: the greater of its own and that of "all".
func (s sysctlValues) ipv4(ifname, key string) int {
	return max(s[sysctlName("ipv4", "all", key)], s[sysctlName("ipv4", ifname, key)])
}

// reset returns the command that makes an interface's setting 0.
func (s sysctlValues) reset(ifname string, keys ...string) string {
	args := []string{"sysctl", "-w"}
	for _, key := range keys {
		for _, name := range []string{sysctlName("ipv4", "all", key), sysctlName("ipv4", ifname, key)} {
			if s[name] != 0 {
				args = append(args, name+"=0")
			}
		}
	}
	return shell(args...)
}

// proxyARP follows arp_process in Linux. A host that forwards answers for an address that it routes through the
// same interface with proxy_arp_pvlan, and for one that it routes through another with proxy_arp.
func proxyARP(f *Facts) (findings []Finding) {
	for _, l := range f.Links {
		if len(l.floating(netip.Addr.Is4)) == 0 {
			continue
		}
		var keys []string
		if f.Sysctls.ipv4(l.Name, "proxy_arp_pvlan") != 0 {
			keys = append(keys, "proxy_arp_pvlan")
		}
		if f.Sysctls.ipv4(l.Name, "proxy_arp") != 0 && len(l.floating(l.outside4)) > 0 {
			keys = append(keys, "proxy_arp")
		}
		if len(keys) == 0 {
			findings = append(findings, ok("%s answers only for the floating addresses that it has", l.Name)...)
			continue
		}
		finding := Finding{
			Status: Problem, Found: fmt.Sprintf("with %s, %s answers ARP for floating addresses as a standby", strings.Join(keys, " and "), l.Name),
			Cost: "clients learn a standby's MAC, and wait for seconds after a takeover", Fix: f.Sysctls.reset(l.Name, keys...),
		}
		if f.Sysctls[sysctlName("ipv4", l.Name, "forwarding")] == 0 {
			finding.Status = Warning
			finding.Found += " as soon as a program such as Docker turns forwarding on"
		}
		findings = append(findings, finding)
	}
	return findings
}

func sysctls(f *Facts) (findings []Finding) {
	if len(f.Links) == 0 {
		return nil
	}
	for _, l := range f.Links {
		findings = slices.Concat(findings, arpIgnore(f.Sysctls, l), secondaries(f.Sysctls, l), ipv6Sysctls(f.Sysctls, l))
	}
	return orOK(findings, "arp_ignore, promote_secondaries, disable_ipv6 and optmem_max suit the addresses")
}

func arpIgnore(s sysctlValues, l hostLink) []Finding {
	const (
		sameSubnet = 2
		always     = 8
	)
	value := s.ipv4(l.Name, "arp_ignore")
	ignored := slices.ContainsFunc(l.VIPs, func(v config.VIP) bool {
		return v.Addr().Is4() && value == always || value == sameSubnet && v.Prefix.IsSingleIP() && l.outside4(v.Addr())
	})
	if !ignored {
		return nil
	}
	return []Finding{{
		Status: Problem, Found: fmt.Sprintf("with arp_ignore = %d, %s does not answer ARP for a floating address", value, l.Name),
		Cost: "clients cannot find the owner", Fix: s.reset(l.Name, "arp_ignore"),
	}}
}

// secondaries finds floating addresses that share a subnet in which the host has no address of its own.
func secondaries(s sysctlValues, l hostLink) []Finding {
	if s.ipv4(l.Name, "promote_secondaries") != 0 {
		return nil
	}
	seen := map[netip.Prefix]bool{}
	for _, v := range l.VIPs {
		subnet := v.Prefix.Masked()
		if seen[subnet] && l.outside4(v.Addr()) {
			return []Finding{{
				Status: Warning, Found: fmt.Sprintf("%s has several floating addresses in %s, none of its own, and promote_secondaries = 0", l.Name, subnet),
				Cost: "Linux removes them all when the first one moves, and the agent has to bind them again",
				Fix:  shell("sysctl", "-w", sysctlName("ipv4", l.Name, "promote_secondaries")+"=1"),
			}}
		}
		seen[subnet] = true
	}
	return nil
}

func ipv6Sysctls(s sysctlValues, l hostLink) []Finding {
	addrs := l.floating(netip.Addr.Is6)
	disable := sysctlName("ipv6", l.Name, "disable_ipv6")
	if len(addrs) > 0 && s[disable] != 0 {
		return []Finding{{
			Status: Problem, Found: "IPv6 is disabled on " + l.Name, Cost: "this host cannot bind " + list(addrs),
			Fix: shell("sysctl", "-w", disable+"=0"),
		}}
	}
	if limit, known := s[optmemMax]; known && len(addrs)*groupSize >= limit {
		return []Finding{{
			Status: Problem, Found: fmt.Sprintf("optmem_max = %d is too small for the multicast groups of %d IPv6 addresses on %s", limit, len(addrs), l.Name),
			Cost: "the agent may miss another station's claims", Fix: shell("sysctl", "-w", fmt.Sprintf("%s=%d", optmemMax, 2*len(addrs)*groupSize)),
		}}
	}
	return nil
}

var plainWord = regexp.MustCompile(`^[\w./:=@+-]+$`)

// shell returns a command line. An interface's name may have characters that mean something to a shell.
func shell(args ...string) string {
	words := slices.Clone(args)
	for i, word := range words {
		if !plainWord.MatchString(word) {
			words[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
	}
	return strings.Join(words, " ")
}
