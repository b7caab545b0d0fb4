package services

import (
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
	"github.com/consul-vip/consul-vip/internal/testkit/needs"
)

// TestDnsmasq lets dnsmasq advertise the subnet of an address that is configured with /64, as keepalived's files have it. The
// address that a client forms must get dnsmasq's own lifetimes, and not those of the floating address.
func TestDnsmasq(t *testing.T) {
	t.Parallel()
	dnsmasq := needs.Program(t, "dnsmasq")
	s := scene.NewOfFamily(t, scene.OwnLab(t, lab.ClusterConfig{Hosts: 1, ClientAgents: true, ConsulNetwork: true}), scene.IPv6)
	router := s.StartAll(scene.Config{Suffix: "/64"})[0].Host
	s.NoError(s.Client.SetSysctl("net/ipv6/conf/eth0/accept_ra", "2"))
	s.Launch(router, "dnsmasq", lab.Command{Args: []string{
		dnsmasq, "--no-daemon", "--conf-file=/dev/null", "--leasefile-ro", "--port=0", "--interface=eth0", "--enable-ra",
		"--dhcp-range=::,constructor:eth0,ra-only,12h",
	}})

	var formed lifetimes
	s.AwaitWithin(2*scene.Soon, scene.Expect("the client to form an address", func() (err error) {
		formed, err = formedAddress(s)
		return err
	}))
	s.Greater(time.Duration(formed.Valid)*time.Second, time.Hour, "the valid lifetime")
	s.Greater(time.Duration(formed.Preferred)*time.Second, time.Hour, "the preferred lifetime")
}

// lifetimes are those of an address in the output of ip, in seconds.
type lifetimes struct {
	Valid     int64 `json:"valid_life_time"`
	Preferred int64 `json:"preferred_life_time"`
}

// formedAddress returns the lifetimes of the address that the client has formed from a router advertisement.
func formedAddress(s *scene.Scene) (lifetimes, error) {
	out, err := s.Client.Run(s.T.Context(), lab.Command{Args: []string{"ip", "-json", "-6", "address", "show", "dev", "eth0", "dynamic"}})
	if err != nil {
		return lifetimes{}, err
	}
	var links []struct {
		Addresses []lifetimes `json:"addr_info"`
	}
	if err := json.Unmarshal(out, &links); err != nil {
		return lifetimes{}, err
	}
	for _, l := range links {
		for _, a := range l.Addresses {
			if a.Valid > 0 { // ip prints an empty object for each address that it leaves out
				return a, nil
			}
		}
	}
	return lifetimes{}, errors.New("it has none")
}
