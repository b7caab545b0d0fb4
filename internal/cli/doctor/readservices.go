package doctor

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/lease/consul"
)

const (
	// dialTimeout limits a connection within this host, which only a firewall can delay.
	dialTimeout = 500 * time.Millisecond
	// servicesTimeout limits all of them, because a pool may have thousands of services.
	servicesTimeout = 3 * time.Second
)

// unservedPort is a service that accepts connections at an address of this host's own, but not at its floating address.
type unservedPort struct {
	Service       string
	Own, Floating netip.AddrPort
}

// readServices tries the Consul services behind the addresses that this host has, once for each family. client is nil
// only if f.Consul is.
func (f *Facts) readServices(ctx context.Context, client *consul.Client) {
	if f.Consul == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, servicesTimeout)
	defer cancel()
	type trial struct {
		service string
		ipv4    bool
	}
	tried := map[trial]bool{}
	own := append(filter(f.Addrs, netip.Addr.IsGlobalUnicast), netip.MustParseAddr("127.0.0.1"))
	for _, l := range f.Links {
		for _, v := range filter(l.VIPs, func(v config.VIP) bool { return slices.Contains(l.Bound, v.Addr()) }) {
			for _, service := range f.servicesOf(v) {
				if t := (trial{service, v.Addr().Is4()}); !tried[t] {
					tried[t] = true
					f.Unserved = append(f.Unserved, tryService(ctx, client, service, onLink(v.Addr(), l.Index), own)...)
				}
			}
		}
	}
}

// readUnchecked finds the required Consul services that are registered without any check. client is nil only if f.Consul is.
func (f *Facts) readUnchecked(ctx context.Context, client *consul.Client) {
	if f.Consul == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, servicesTimeout)
	defer cancel()
	f.Unchecked = map[string]string{}
	for _, c := range filter(f.Config.Required(), func(c config.Check) bool { return c.Service != "" }) {
		instances, _ := client.ServiceInstances(ctx, c.Service) // the checks "acl" and "checks" report a failure
		if len(instances) > 0 && !slices.ContainsFunc(instances, func(i consul.ServiceInstance) bool { return i.Checked }) {
			f.Unchecked[c.Name] = c.Service
		}
	}
}

// servicesOf returns the Consul services that an address requires, or that have asked for it.
func (f *Facts) servicesOf(v config.VIP) (services []string) {
	for _, c := range f.Config.Checks {
		if c.Service != "" && slices.Contains(v.Require, c.Name) {
			services = append(services, c.Service)
		}
	}
	if name := v.Addr().String(); f.Keys != nil && f.Keys.Service(name) != "" {
		services = append(services, f.Keys.Service(name))
	}
	return services
}

// tryService returns nothing if an instance accepts a connection at the floating address. One that accepts none anywhere
// does not count: it uses UDP, or is down.
func tryService(ctx context.Context, client *consul.Client, service string, floating netip.Addr, own []netip.Addr) (unserved []unservedPort) {
	instances, _ := client.ServiceInstances(ctx, service) // the checks "acl" and "checks" report a failure
	for _, instance := range filter(instances, func(i consul.ServiceInstance) bool { return i.Port != 0 }) {
		at := func(addr netip.Addr) netip.AddrPort { return netip.AddrPortFrom(addr, uint16(instance.Port)) }
		if accepts(ctx, at(floating)) {
			return nil
		}
		if i := slices.IndexFunc(own, func(addr netip.Addr) bool { return accepts(ctx, at(addr)) }); i >= 0 {
			unserved = append(unserved, unservedPort{service, at(own[i]), at(floating)})
		}
	}
	return unserved
}

func accepts(ctx context.Context, at netip.AddrPort) bool {
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", at.String())
	if err == nil {
		_ = conn.Close()
	}
	return err == nil
}
