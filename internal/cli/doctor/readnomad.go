package doctor

import (
	"context"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/internal/system/nomad"
)

// nomadTimeout limits the search for a client on this host, whose firewall may drop the requests.
const nomadTimeout = 5 * time.Second

// readNomad reads the Nomad client of the host that has these addresses, at NOMAD_ADDR or else at Nomad's port.
// The result has no address if nothing listens there, or only a server.
func readNomad(ctx context.Context, own []netip.Addr) (*nomadClient, error) {
	ctx, cancel := context.WithTimeout(ctx, nomadTimeout)
	defer cancel()
	apis, err := nomad.Find(own)
	if err != nil {
		return nil, err
	}
	for _, api := range apis {
		if found, err := readNomadAt(ctx, api, own); api.Named || !nomad.NobodyListens(err) {
			return found, err
		}
	}
	return new(nomadClient), nil
}

func readNomadAt(ctx context.Context, api nomad.API, own []netip.Addr) (*nomadClient, error) {
	var self struct {
		Member struct{ Addr netip.Addr }
		Stats  struct{ Client map[string]string }
	}
	if err := api.Get(ctx, "/v1/agent/self", &self); err != nil {
		return nil, err
	}
	elsewhere := fmt.Errorf("the Nomad agent at %s is not this host's", api.Address)
	id := self.Stats.Client["node_id"]
	switch server := self.Member.Addr; {
	case id == "" && (server.IsLoopback() || slices.Contains(own, server)):
		return new(nomadClient), nil
	case id == "":
		return nil, elsewhere
	}
	var node struct {
		NodeResources struct {
			NodeNetworks []struct {
				Device    string
				Addresses []struct {
					Address netip.Addr
					Alias   string
				}
			}
		}
	}
	if err := api.Get(ctx, "/v1/node/"+url.PathEscape(id), &node); err != nil {
		return nil, err
	}
	found := &nomadClient{api: api, node: id}
	for _, network := range node.NodeResources.NodeNetworks {
		for _, a := range network.Addresses {
			found.Addrs = append(found.Addrs, nomadAddress{a.Address, network.Device, a.Alias})
		}
	}
	if !slices.ContainsFunc(found.Addrs, func(a nomadAddress) bool { return a.Addr.IsLoopback() || slices.Contains(own, a.Addr) }) {
		return nil, elsewhere
	}
	return found, nil
}
