package config

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"strings"

	"github.com/hashicorp/hcl/v2"
)

// DefaultHTTPAddress is where an http block listens that names no address.
const DefaultHTTPAddress = "127.0.0.1:9555"

// Endpoint is where the instance listens for HTTP requests.
type Endpoint struct {
	// Network is "tcp" or "unix".
	Network string
	// Address is the absolute path of a socket, or host:port. The host is an IP address,
	// or empty for all addresses of this host.
	Address string
}

// String returns the endpoint as a configuration names it.
func (e Endpoint) String() string {
	if e.Network == "unix" {
		return unixScheme + e.Address
	}
	return e.Address
}

const unixScheme = "unix://"

// JobPortVariable is where Nomad puts the address of the Nomad job's own port.
const JobPortVariable = "NOMAD_ADDR_http"

// ParseEndpoint returns the endpoint of an http block with this address, or the zero Endpoint if the address is not valid.
func ParseEndpoint(address string) Endpoint {
	e, _ := endpoint(address)
	return e
}

// http checks the http blocks. Several are allowed; the variable stands for one.
func (c *checker) http(raw []rawHTTP) (endpoints []Endpoint) {
	if _, ok := c.env[variableName("http", "address")]; ok && len(raw) == 0 {
		raw = []rawHTTP{{}}
	}
	byDefault, _ := endpoint(DefaultHTTPAddress)
	seen := map[Endpoint]bool{}
	for _, block := range raw {
		block = c.env.complete(block, "http")
		at := block.Range
		if block.Address != nil {
			at = block.Address.Expr.Range()
		}
		e := c.value(block.Address, byDefault, endpoint)
		if seen[e] {
			c.report("Duplicate address", at, fmt.Sprintf("Another http block already listens on %s.", e))
			continue
		}
		c.notFloating(e, at)
		endpoints = append(endpoints, e)
		seen[e] = true
	}
	return endpoints
}

// notFloating reports an endpoint at a floating address, which this host does not always have. In the Nomad job that is
// only a warning: Nomad has chosen the address, and no change to the configuration would let the agent start.
func (c *checker) notFloating(e Endpoint, at hcl.Range) {
	host, err := netip.ParseAddrPort(e.Address)
	if err != nil || !c.isFloating(host.Addr()) {
		return
	}
	found := fmt.Sprintf("%s is a floating address, which this host has only while it is the owner.", host.Addr())
	if c.read[JobPortVariable] {
		c.warn("Listener at a floating address", at, found+" The metrics and the job's check fail at other times. "+
			"If Nomad takes the address for the host's own, consul-vip doctor prints the cure.")
		return
	}
	c.report("Invalid address", at, found+" Listen on a permanent address of this host.")
}

// endpoint accepts host:port, with an IP address, "localhost" or no host, and the URL of a
// unix socket. Other names would depend on a resolver when the process starts.
func endpoint(s string) (Endpoint, string) {
	if path, ok := strings.CutPrefix(s, unixScheme); ok {
		if path, complaint := socketPath(path); complaint != "" || path != "" {
			return Endpoint{"unix", path}, complaint
		}
	}
	complaint := fmt.Sprintf("%q is not a listen address. Use a value such as 127.0.0.1:9555, [::1]:9555, :9555 for all addresses, or unix:///run/consul-vip/http.sock.", s)
	host, port, err := net.SplitHostPort(s)
	if err != nil || port == "" || !validPort(s, port) {
		return Endpoint{}, complaint
	}
	switch host {
	case "":
	case "localhost": // a container image may have no /etc/hosts
		host = "127.0.0.1"
	default:
		addr, err := netip.ParseAddr(host)
		if err != nil {
			return Endpoint{}, cmp.Or(leadingZero(s), complaint)
		}
		host = addr.Unmap().String()
	}
	return Endpoint{"tcp", net.JoinHostPort(host, port)}, ""
}
