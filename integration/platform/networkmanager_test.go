package platform

import (
	"fmt"
	"strings"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// onlyEth0 keeps NetworkManager from Consul's network, and from this machine's name and resolver.
const onlyEth0 = `[main]
plugins=keyfile
dns=none
hostname-mode=none
no-auto-default=*
[keyfile]
unmanaged-devices=*,except:interface-name:eth0
`

// TestNetworkManager has the real NetworkManager reconfigure the owner's interface four times in a minute.
func TestNetworkManager(t *testing.T) {
	t.Parallel()
	scene.NeedsLong(t)
	needsDebian(t)
	for _, f := range scene.Families {
		t.Run(f.Name, func(t *testing.T) {
			s := scene.NewOfFamily(t, scene.OwnLab(t, lab.Clients.Cluster()), f)
			h := s.Servers[0]
			b := bootWithNetworkManager(s, h)
			p := s.StartAll(scene.Config{})[0]
			s.OwnerHeard()
			session := s.Store.Session()

			write(b, "/etc/consul-vip/vip.hcl", s.HCL(scene.Config{}))
			out, _ := b.Run(t.Context(), "consul-vip", "doctor", "-config=/etc/consul-vip") // other checks may find problems
			s.Contains(out, "NetworkManager removes floating addresses")

			commands := []string{"connection up eth0", "connection up eth0", "device reapply eth0", "connection up eth0"}
			for i, command := range commands {
				b.Does(strings.Fields("nmcli " + command)...)
				s.Await(addressesSettled(b))
				s.Pass(2 * scene.Calm)
				s.Len(scene.Logged(p, "another program removed the address, bound it again"), i+1, "reconfigurations after nmcli %s", command)
			}
			s.Running(p)
			s.Await(s.OwnedBy(h))
			s.Equal(session, s.Store.Session(), "the session that holds the lock")
			s.Traffic.Seen(h)
			t.Logf("bound again %d more times; %v", scene.Mentioned(p, "bound the address again"), s.Pinger.Report())
		})
	}
}

// bootWithNetworkManager boots a host on which NetworkManager gives eth0 its addresses. It has its own D-Bus.
func bootWithNetworkManager(s *scene.Scene, h *lab.Host) *scene.System {
	s.T.Helper()
	b := &scene.System{Scene: s, Host: h}
	b.Boot(map[string]string{"/usr/bin/consul-vip": s.ConsulVIP})
	allowSysctls(b)
	write(b, "/etc/NetworkManager/NetworkManager.conf", onlyEth0)
	b.Does("systemctl", "start", "NetworkManager")
	b.Does(strings.Fields(fmt.Sprintf("nmcli connection add type ethernet ifname eth0 con-name eth0 "+
		"ipv4.method manual ipv4.addresses %s/%d ipv4.gateway %s ipv6.method manual ipv6.addresses %s/%d ipv6.gateway %s",
		h.Addr, lab.Subnet.Bits(), s.Gateway.Addr, h.Addr6, lab.Subnet6.Bits(), s.Gateway.Addr6))...)
	b.Does("nmcli", "connection", "up", "eth0")
	s.Await(addressesSettled(b))
	return b
}

// addressesSettled is met when eth0 has a link-local address, and duplicate address detection has ended.
func addressesSettled(b *scene.System) scene.Condition {
	return scene.Expect("the addresses of "+b.Host.Name+" to be usable", func() error {
		if out := b.Does("ip", "-6", "address", "show", "eth0"); strings.Contains(out, "tentative") || !strings.Contains(out, "fe80::") {
			return fmt.Errorf("%s", out)
		}
		return nil
	})
}
