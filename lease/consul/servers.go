package consul

import (
	"context"
	"errors"
	"net/netip"
)

// Servers returns the addresses of Raft's peers. It needs no permission. A server that has just booted is a peer, but may not
// vote yet: see [Client.Voters].
func (c *Client) Servers(ctx context.Context) (servers []netip.Addr, err error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	peers, err := c.api.Status().PeersWithQueryOptions(query(ctx))
	if err == nil && len(peers) == 0 {
		err = errNoConsul
	}
	if err != nil {
		return nil, c.failed("asking for Consul's servers", err)
	}
	for _, peer := range peers {
		servers = append(servers, hostOf(peer))
	}
	return servers, nil
}

// Voters returns the addresses of the servers that count for the quorum, and of those among them that are alive. It needs
// operator = "read", and Consul logs each refusal as an error.
//
// Autopilot's own verdict "healthy" is not used, because it fails a voter that is merely 200 ms late, or one term behind after an
// election.
func (c *Client) Voters(ctx context.Context) (voters, alive []netip.Addr, err error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	health, err := c.api.Operator().AutopilotServerHealth(query(ctx))
	if err == nil && len(health.Servers) == 0 {
		err = errNoHealthYet
	}
	if err != nil {
		return nil, nil, c.failed("asking for the health of Consul's servers", err)
	}
	for _, s := range health.Servers {
		if !s.Voter {
			continue
		}
		voters = append(voters, hostOf(s.Address))
		if s.SerfStatus == "alive" {
			alive = append(alive, hostOf(s.Address))
		}
	}
	return voters, alive, nil
}

// errNoHealthYet stands for the empty answer of a leader that has just been elected.
var errNoHealthYet = errors.New("the leader has not examined them yet")

// hostOf returns the IP address of "IP:PORT", or the zero Addr.
func hostOf(address string) netip.Addr {
	addr, _ := netip.ParseAddrPort(address)
	return addr.Addr()
}
