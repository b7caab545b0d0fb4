package takeover

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestStart starts three instances: one owns the address, and the host, the wire,
// Consul and "status" all say so.
func TestStart(t *testing.T) {
	scene.InFamilies(t, func(t *testing.T, s *scene.Scene, _ scene.Family) {
		h1 := s.StartAll(scene.Config{})[0].Host
		s.Settled()

		addrs, err := h1.Addresses(t.Context())
		s.NoError(err)
		s.Contains(addrs, lab.Address{Interface: "eth0", Prefix: scene.PrefixOf(s.VIP)})

		var printed scene.Record
		s.NoError(json.Unmarshal([]byte(s.Store.Printed(h1)), &printed))
		pair, r := s.Store.LockOf(s.VIP)
		s.Equal(printed, r)
		s.Equal(h1.Name, r.Node)
		s.Equal("eth0", r.Interface)
		s.Equal(h1.MAC.String(), r.MAC)
		s.Equal(pair.Session, r.Session)
		s.WithinDuration(time.Now(), r.Since, time.Minute)
		s.EqualValues(api.LockFlagValue, pair.Flags)

		for _, h := range s.Servers {
			row := s.CLI.Status(h)
			s.Equal("held", row["state"])
			s.Equal(h1.Name, row["node"])
			s.Equal("eth0", row["interface"])
			s.Equal(h1.MAC.String(), row["mac"])
		}
		s.Traffic.Seen(h1)
	})
}

// TestLeftover starts an instance where a killed one has left its address. It has another session_ttl, so it cannot
// adopt that.
func TestLeftover(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	h1 := s.Servers[0]
	killed := s.StartOn(scene.Config{}, h1)[0]
	events := s.Addresses.Monitor(h1)
	s.NoError(killed.Kill())
	s.Holds(s.Addresses.AllOn(h1, s.VIP))

	p := s.Start(h1, scene.Config{Consul: fmt.Sprintf("session_ttl = %q", scene.SessionTTL+time.Second)})
	s.Await(scene.Logs(p, "removed an address left by a previous process", 1))
	s.Await(scene.Removed(events, s.VIP, true))
	s.AwaitWithin(2*scene.Soon, s.OwnedBy(h1))
	s.Await(scene.InState(p, "active"))
}

// TestForeignAddress starts an instance where another program has bound the
// address. The instance neither takes nor removes it.
func TestForeignAddress(t *testing.T) {
	s := scene.New(t)
	h1 := s.Servers[0]
	s.NoError(h1.AddAddress("eth0", scene.PrefixOf(s.VIP)))
	p := s.Start(h1, scene.Config{})
	s.Exits(p, 1, scene.Soon)
	s.Contains(p.String(), s.VIP.String())
	s.NoError(h1.RemoveAddress("eth0", scene.PrefixOf(s.VIP)), "the address must still be there")
	s.Nil(s.Store.Get(scene.LockKey(s.VIP)), "it must not contend")
}

// TestSecondInstance starts an instance where one runs. Neither takes the other for
// a dead one.
func TestSecondInstance(t *testing.T) {
	s := scene.New(t)
	owner := s.StartAll(scene.Config{})[0]
	ownership := s.Ownership(owner)
	second := s.Start(owner.Host, scene.Config{})
	s.Exits(second, 1, scene.Soon)
	ownership.Unbroken()
	s.Traffic.Seen(owner.Host)
}
