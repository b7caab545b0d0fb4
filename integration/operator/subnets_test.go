package operator

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestAddressStaysOnItsSegment has a preferred host whose interface of the same name is on another segment.
func TestAddressStaysOnItsSegment(t *testing.T) {
	t.Parallel()
	s := scene.NewIn(t, scene.OwnLab(t, lab.ClusterConfig{RaftMultiplier: 1}))
	h1, h2, far, vip := s.Servers[0], s.Servers[1], s.Servers[2], scene.Addr(10, 88, 0, 100)
	own := netip.MustParsePrefix
	s.NoError(s.AddSegment("lan", map[*lab.Host]netip.Prefix{h1: own("10.88.0.1/24"), h2: own("10.88.0.2/24")}))
	s.NoError(s.AddSegment("other", map[*lab.Host]netip.Prefix{far: own("10.89.0.3/24")}))
	s.IP(far, "link set other down", "link set other name lan", "link set lan up")
	start := func(h *lab.Host, priority, published int) *lab.Process {
		p := s.StartFrom(h, s.Configure(h, s.Head(scene.Config{})+scene.Block(vip, `interface = "lan"`, fmt.Sprint("priority = ", priority))))
		s.Await(s.Store.MemberWith(h, vip, published))
		return p
	}
	first := start(h1, 100, 100)
	s.Await(scene.InState(first, "active"))
	second, remote := start(h2, 100, 100), start(far, 1, 4005)

	s.Stop(first)
	s.Await(scene.InState(second, "active"))
	s.Contains(s.CLI.Fail(h2, "move", vip.String(), "-to="+far.Name).Stderr, "outside the address's subnet")

	s.CLI.Succeed(h2, "drain", "-node="+h1.Name)
	first = start(h1, 100, 100)
	s.Stop(second)
	s.Await(scene.InState(remote, "active"))
	s.Await(prints(s, h1, "clients may not reach it on h3", 1, "status"))
	s.Contains(s.CLI.Found(s.CLI.Doctor(h1), "subnets", "problem").Found, "10.88.0.100 on h3")

	s.CLI.Succeed(h1, "undrain")
	s.Await(scene.InState(first, "active"))
	s.Stop(first)
	s.Await(s.Store.MemberWith(far, vip, 1)) // now the address looks routed
}

// TestHundredMembers reads the commands' output beside the keys of many members.
func TestHundredMembers(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	h1 := s.Servers[0]
	s.StartOn(scene.Config{}, h1)
	consul := s.ConsulServer.API
	session, _, err := consul.Session().Create(&api.SessionEntry{Behavior: api.SessionBehaviorDelete}, nil)
	s.NoError(err)
	defer func() { _, _ = consul.Session().Destroy(session, nil) }()
	for i := range 99 {
		value := []string{
			`{"vips":{"VIP":200,"10.9.9.9":200}}`,
			`{"vips":{"VIP":2202},"unfit":{"check web: NODE refuses":["VIP"]}}`,
			`{"ineligible":{"the link is down":["VIP"]}}`,
		}[i%3]
		node := fmt.Sprintf("far%02d", i)
		value = strings.NewReplacer("VIP", s.VIP.String(), "NODE", node).Replace(value)
		_, _, err := consul.KV().Acquire(&api.KVPair{Key: lab.Keys(s.Name).Member(node), Value: []byte(value), Session: session}, nil)
		s.NoError(err)
	}
	for _, args := range [][]string{{"status"}, {"status", s.VIP.String()}} {
		out := s.CLI.Run(h1, args...).Stdout
		s.Equal(1, strings.Count(out, "the link is down"), out)
		s.Contains(out, "far02, far05, far08, far11 and 29 more cannot take it")
		s.NotContains(out, "far9")
	}
	s.Regexp(`(?s)far96.*far97 refuses.*far98`, s.CLI.Run(h1, "status", "-json").Stdout)
	s.Contains(s.CLI.Found(s.CLI.Doctor(h1), "members", "problem").Found, "the same for far03, far06, far09 and 29 more")
}
