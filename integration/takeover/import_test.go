package takeover

import (
	"fmt"
	"testing"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestImportedQuickAdverts ends the owner's host. The agents have the result of import for an instance that misses its
// master after 0.15 s, and must be quicker than the default host check can be.
func TestImportedQuickAdverts(t *testing.T) {
	s := scene.New(t)
	hosts := s.Ranked(false)
	victim := hosts[0]
	file, err := victim.WriteFile(s.Name+".conf", fmt.Appendf(nil,
		"vrrp_instance A {\ninterface eth0\nversion 3\nnopreempt\nadvert_int 0.05\nvirtual_ipaddress { %s }\n}\n", s.VIP))
	s.NoError(err)
	converted, err := victim.Run(t.Context(), lab.Command{Args: []string{s.ConsulVIP, "import", file}})
	s.NoError(err)
	for _, h := range hosts {
		s.StartFrom(h, s.Configure(h, s.Head(scene.Config{})+string(converted)))
		s.Await(s.Store.MemberOn(h))
		s.Await(s.OwnedBy(victim))
	}
	s.RestartClient()
	s.Await(s.OwnedBy(victim))
	s.UseServerBut(victim)
	s.OwnerHeard()
	s.Owns(victim)
	s.Faults.Dies(victim)
	next := s.TakenOver(victim)
	s.Traffic.Seen(victim, next)
	t.Logf("%v without an answer, then by %s", s.Pinger.Report().Longest().Length(), next.Name)
	s.Traffic.GapsBelow(config.DefaultHostCheckPause)
}
