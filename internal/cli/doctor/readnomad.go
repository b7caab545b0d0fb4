package doctor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"
	"golang.org/x/sys/unix"
)

const (
	nomadPort = 4646
	// nomadTimeout limits the search for a client on this host, whose firewall may drop the requests.
	nomadTimeout = 5 * time.Second
	// maxNomadAnswer bounds what is read of an answer, in bytes. A node takes some kilobytes.
	maxNomadAnswer = 8 << 20
)

// readNomad reads the Nomad client of the host that has these addresses, at NOMAD_ADDR or else at Nomad's port.
// The result has no address if nothing listens there, or only a server.
func readNomad(ctx context.Context, own []netip.Addr) (*Nomad, error) {
	ctx, cancel := context.WithTimeout(ctx, nomadTimeout)
	defer cancel()
	tls, err := api.SetupTLSConfig(&api.TLSConfig{
		Address: os.Getenv("NOMAD_TLS_SERVER_NAME"), CAFile: os.Getenv("NOMAD_CACERT"), CAPath: os.Getenv("NOMAD_CAPATH"),
		CertFile: os.Getenv("NOMAD_CLIENT_CERT"), KeyFile: os.Getenv("NOMAD_CLIENT_KEY"),
	})
	if err != nil {
		return nil, fmt.Errorf("setting up TLS to Nomad: %w", err)
	}
	n := nomadAPI{client: &http.Client{Transport: &http.Transport{TLSClientConfig: tls, DisableKeepAlives: true}}}
	n.address = strings.TrimRight(os.Getenv("NOMAD_ADDR"), "/")
	if n.address != "" {
		n.token = os.Getenv("NOMAD_TOKEN")
		return n.read(ctx, own)
	}
	// Any user can listen at a port, so only an address that the operator has named gets the token.
	for _, addr := range append([]netip.Addr{netip.MustParseAddr("127.0.0.1")}, filter(own, netip.Addr.IsGlobalUnicast)...) {
		n.address = "http://" + net.JoinHostPort(addr.String(), fmt.Sprint(nomadPort))
		if found, err := n.read(ctx, own); !errors.Is(err, unix.ECONNREFUSED) && !errors.Is(err, unix.ENETUNREACH) {
			return found, err
		}
	}
	return new(Nomad), nil
}

// nomadAPI is the HTTP API of a Nomad agent.
type nomadAPI struct {
	client         *http.Client
	address, token string
}

func (n nomadAPI) read(ctx context.Context, own []netip.Addr) (*Nomad, error) {
	var self struct {
		Member struct{ Addr netip.Addr }
		Stats  struct{ Client map[string]string }
	}
	if err := n.get(ctx, "/v1/agent/self", &self); err != nil {
		return nil, err
	}
	elsewhere := fmt.Errorf("the Nomad agent at %s is not this host's", n.address)
	id := self.Stats.Client["node_id"]
	switch server := self.Member.Addr; {
	case id == "" && (server.IsLoopback() || slices.Contains(own, server)):
		return new(Nomad), nil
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
	if err := n.get(ctx, "/v1/node/"+url.PathEscape(id), &node); err != nil {
		return nil, err
	}
	found := new(Nomad)
	for _, network := range node.NodeResources.NodeNetworks {
		for _, a := range network.Addresses {
			found.Addrs = append(found.Addrs, NomadAddr{a.Address, network.Device, a.Alias})
		}
	}
	if !slices.ContainsFunc(found.Addrs, func(a NomadAddr) bool { return a.Addr.IsLoopback() || slices.Contains(own, a.Addr) }) {
		return nil, elsewhere
	}
	return found, nil
}

func (n nomadAPI) get(ctx context.Context, path string, answer any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, n.address+path, nil)
	if err != nil {
		return fmt.Errorf("NOMAD_ADDR: %w", err)
	}
	req.Header.Set("X-Nomad-Token", n.token)
	resp, err := n.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s answers %s", req.URL.Redacted(), resp.Status)
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxNomadAnswer)).Decode(answer); err != nil {
		return fmt.Errorf("reading %s: %w", req.URL.Redacted(), err)
	}
	return nil
}
