package platform

import (
	"fmt"
	"net/http"
	"net/netip"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

const (
	partner = "198.51.100.10"
	// partnerRules count each packet for the partner that has another source than the virtual IP.
	partnerRules = `table ip partner { chain in { type filter hook input priority 0; ip daddr ` + partner + ` ip saddr != 10.77.0.100 counter; }; }` + "\n"
	// senderJob keeps requesting the name of its host from the partner. It gets the page's service.
	senderJob = `job "sender" {
  group "sender" {
    %s
    task "sender" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "while sleep 0.2; do curl -s --max-time 1 http://` + partner + `/${node.unique.name}; done"]
      }
    }
  }
}
`
	// masquerading is what Docker and Nomad's bridge mode do for a container.
	masquerading = `table ip containers { chain out { type nat hook postrouting priority srcnat; ip saddr 172.26.64.0/20 masquerade; }; }` + "\n"
)

// egressFiles are those of the page, in its order.
var egressFiles = []string{"/etc/egress.nft", "/etc/systemd/system/egress.service", "/etc/systemd/system/nftables.service.d/egress.conf"}

// TestEgressRulesAreLoaded boots a host on which the page's unit is enabled, beside each of the two firewalls. The rules must
// then outlast all that nftables.service does.
func TestEgressRulesAreLoaded(t *testing.T) {
	t.Parallel()
	needsDebian(t)
	// What matters of firewalld is that it keeps nftables.service from starting.
	const firewalld = "[Unit]\nConflicts=nftables.service\n[Service]\nExecStart=/bin/sleep infinity\n"
	page := openPage(t, "recipes/egress.md")
	page.next("service {")
	texts := map[string]string{"/etc/systemd/system/firewalld.service": firewalld}
	for _, path := range egressFiles {
		texts[path] = page.file(path)
	}
	enable := page.next("systemctl daemon-reload")

	s := scene.NewIn(t, scene.OwnLab(t, lab.ClusterConfig{Hosts: 2, ClientAgents: true, ConsulNetwork: true}))
	for i, firewall := range []string{"firewalld", "nftables"} {
		b := &scene.System{Scene: s, Host: s.Servers[i]}
		files := map[string]string{}
		for path, text := range texts {
			var err error
			files[path], err = b.Host.WriteFile(filepath.Base(path), []byte(text))
			s.NoError(err)
		}
		loaded := func(after string) {
			t.Helper()
			s.Equal(1, strings.Count(b.Does("nft", "list", "ruleset"), "snat to 10.77.0.100"), "the rules beside %s, after %s", firewall, after)
		}
		b.Boot(files, "egress.service", "nftables.service", firewall+".service")
		b.Does("systemctl", "is-system-running", "--wait")
		b.Does("systemctl", "is-active", firewall)
		loaded("the boot")
		for _, verb := range []string{"start", "restart", "reload", "stop", "start"} {
			b.Does("systemctl", verb, "nftables")
			loaded(verb)
		}
		b.Does("sh", "-ec", enable)
		s.Contains(b.Does("systemctl", "list-dependencies", "multi-user.target"), "egress.service")
	}
}

// TestRecipeEgress follows docs/recipes/egress.md. Through a move of the sender and a kill of the agent, the partner
// must see no other source than the virtual IP, and nothing from a host without it.
func TestRecipeEgress(t *testing.T) {
	t.Parallel()
	r := newPoolRecipe(t, "recipes/egress.md")
	first := r.systems[0]
	var latest atomic.Value // the path of the partner's latest request
	r.NoError(r.Gateway.AddAddress("lo", netip.MustParsePrefix(partner+"/32")))
	r.NoError(r.Gateway.Filter(t.Context(), partnerRules))
	r.serveHTTP(r.Gateway, ":80", func(_ http.ResponseWriter, request *http.Request) { latest.Store(request.URL.Path) })
	sends := func(h *lab.Host) {
		t.Helper()
		latest.Store("")
		r.AwaitWithin(2*scene.Soon, scene.Expect("a request of the sender on "+h.Name, func() error {
			if path := latest.Load(); path != "/"+h.Name {
				return fmt.Errorf("the latest is %q", path)
			}
			return nil
		}))
	}
	container := r.wiresContainer()
	requestsThrough := func(h *lab.Host) error {
		r.IP(container, "route replace "+partner+" via "+bridgeOf(h).Addr().String())
		_, err := container.Run(t.Context(), lab.Command{Args: []string{"curl", "-sS", "--max-time", "3", "http://" + partner + "/container"}})
		return err
	}

	r.deploysPools(`pool "default" { addresses = ["10.77.0.100"] }`)
	write(first, "sender.nomad.hcl", fmt.Sprintf(senderJob, r.page.next("service {")))
	for _, path := range egressFiles {
		r.writes(path)
	}
	r.runs("systemctl daemon-reload", r.systems...)
	for _, b := range r.systems {
		r.NoError(b.Host.Filter(t.Context(), masquerading))
	}
	r.does(first, "nomad job run -detach sender.nomad.hcl")
	r.AwaitWithin(2*scene.Soon, r.prints(first, "consul-vip status", "held"))
	owner := r.Owner()
	sends(owner)
	r.NoError(requestsThrough(owner))

	standby := r.standbyOf(owner)
	r.ErrorContains(requestsThrough(standby.Host), "timed out")
	r.Holds(r.prints(standby, "! curl -sS --max-time 3 http://"+partner+"/ 2>&1", "timed out"))
	r.Holds(r.prints(standby, "! (echo >/dev/udp/"+partner+"/9) 2>&1", "Operation not permitted"))

	r.does(r.systemOf(owner), "nomad node eligibility -self -disable; nomad alloc stop -detach $(nomad job allocs -t '{{(index . 0).ID}}' sender)")
	owner = r.TakenOver(owner)
	sends(owner)

	r.does(r.systemOf(owner), "kill -KILL $(pgrep -x consul-vip)")
	r.Pass(scene.Calm)
	r.Await(r.ServesAll(owner))
	sends(owner)

	counted, err := r.Gateway.Run(t.Context(), lab.Command{Args: strings.Fields("nft list table ip partner")})
	r.NoError(err)
	r.Contains(string(counted), "counter packets 0 ", "packets with another source")
}

// bridgeOf returns the address of a host in the containers' network.
func bridgeOf(h *lab.Host) netip.Prefix {
	return netip.PrefixFrom(netip.AddrFrom4([4]byte{172, 26, 64, h.Addr.As4()[3]}), 20)
}

// wiresContainer returns a machine that can stand for a container of each host, because each forwards its packets.
func (r *recipe) wiresContainer() *lab.Host {
	r.T.Helper()
	addrs := map[*lab.Host]netip.Prefix{r.Client: netip.MustParsePrefix("172.26.64.2/20")}
	for _, h := range r.Servers {
		addrs[h] = bridgeOf(h)
		r.NoError(h.SetSysctl("net/ipv4/ip_forward", "1"))
	}
	r.NoError(r.AddSegment("eth1", addrs))
	return r.Client
}
