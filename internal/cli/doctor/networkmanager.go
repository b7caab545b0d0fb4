package doctor

import (
	"fmt"
	"io/fs"
	"net/netip"
)

// networkManager reports the links that NetworkManager configures. It has no setting that keeps other programs'
// addresses, and the agent needs none, so that alone is no warning.
func networkManager(f *Facts) (findings []Finding) {
	for _, l := range f.Links {
		addrs := l.floating(netip.Addr.Is6)
		switch {
		case l.Profile == "":
		case len(addrs) > 0 && f.Sysctls[sysctlName("ipv6", l.Name, "disable_ipv6")] != 0:
			findings = append(findings, Finding{
				Status: Problem, Found: "IPv6 is disabled on " + l.Name + ", which NetworkManager configures",
				Cost: fmt.Sprintf("this host cannot bind %s, and with ipv6.method disabled the next activation undoes a sysctl", list(addrs)),
				Fix: shell("nmcli", "connection", "modify", l.Profile, "ipv6.method", "link-local") + " && " +
					shell("nmcli", "connection", "up", l.Profile),
			})
		default:
			findings = append(findings, ok("NetworkManager removes floating addresses when it reconfigures %s; "+
				"the agent binds them again, up to four times a minute", l.Name)...)
		}
	}
	return findings
}

// readNetworkManager returns the UUID of the connection profile that is active on an interface, or "".
func readNetworkManager(root fs.FS, ifindex int) (profile string) {
	text, _ := fs.ReadFile(root, fmt.Sprint("run/NetworkManager/devices/", ifindex)) // a missing file sets nothing
	device := assignments(string(text))
	if device["managed"] != "true" {
		return ""
	}
	return device["connection-uuid"]
}
