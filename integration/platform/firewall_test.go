package platform

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// statefulFirewall counts the replies to pings that arrive, and those that a usual firewall would log as invalid.
const statefulFirewall = `
table inet stateful {
	counter arrived {}
	counter logged {}
	chain first {
		type filter hook prerouting priority raw
		icmp type echo-reply counter name arrived
		icmpv6 type echo-reply counter name arrived
	}
	chain input {
		type filter hook input priority filter
		ct state invalid icmp type echo-reply counter name logged drop
		ct state invalid icmpv6 type echo-reply counter name logged drop
	}
}
`

// TestFirewallRule runs the manual's rule that keeps the replies to a standby's pings out of its firewall's log.
func TestFirewallRule(t *testing.T) {
	const replies = 20
	rule := codeBlocks(t, "start/install.md#Ports")[0].text + "\n"
	for _, f := range scene.Families {
		t.Run(f.Name, func(t *testing.T) {
			s := scene.NewOf(t, scene.EveryAddress, f.Next())
			standby := s.StartOn(scene.Config{}, s.Servers[:2]...)[1].Host
			load := func(table, rules string) {
				s.NoError(standby.Filter(t.Context(), rules))
				t.Cleanup(func() { s.NoError(standby.Filter(context.Background(), "delete table inet "+table+"\n")) })
			}
			load("stateful", statefulFirewall)
			s.Await(countsMore(s, standby, "logged", replies))

			load("consul_vip", rule)
			logged := packetsOf(s, standby, "logged")
			s.Await(countsMore(s, standby, "arrived", replies))
			s.CLI.Found(s.CLI.Doctor(standby), "icmp", "ok")
			s.Equal(logged, packetsOf(s, standby, "logged"))
		})
	}
}

// packetsOf reads a counter of statefulFirewall.
func packetsOf(s *scene.Scene, h *lab.Host, counter string) int {
	s.T.Helper()
	out, err := h.Run(s.T.Context(), lab.Command{Args: []string{"nft", "list", "counter", "inet", "stateful", counter}})
	s.NoError(err)
	n, err := strconv.Atoi(regexp.MustCompile(`\d+`).FindString(string(out)))
	s.NoError(err)
	return n
}

// countsMore is met when a counter has grown by so many packets.
func countsMore(s *scene.Scene, h *lab.Host, counter string, packets int) scene.Condition {
	before := packetsOf(s, h, counter)
	return scene.Expect(fmt.Sprintf("%d more %s replies", packets, counter), func() error {
		if n := packetsOf(s, h, counter) - before; n < packets {
			return fmt.Errorf("%d", n)
		}
		return nil
	})
}
