package operator

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestHistoryOfAnOwnerWithoutSuccessor kills a pinned owner, and reads of the outage during it and afterwards.
func TestHistoryOfAnOwnerWithoutSuccessor(t *testing.T) {
	t.Parallel()
	for mode, red := range map[string]bool{"release": true, "keep": false, "failover": false} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			s := scene.New(t)
			h1, h2 := s.Servers[0], s.Servers[1]
			hcl := s.HTTP.Listening() + s.HCL(scene.Config{VIP: fmt.Sprintf("on_outage = %q", mode)})
			s.Store.Put(scene.PinKey(s.VIP), h1.Name)
			owner := s.StartFrom(h1, s.Configure(h1, hcl))
			s.StartFrom(h2, s.Configure(h2, hcl))
			s.Await(s.Store.MemberOn(h2))
			s.Await((&historyScene{Scene: s}).journalled(h1, time.Time{}))
			s.Await(pageHas(s, h2, fmt.Sprintf("<code>consul-vip unpin -prefix=%s %s</code>", s.Name, s.VIP), `class="problem"`))

			killed, session := time.Now(), s.Store.Session()
			s.NoError(owner.Kill())
			s.Await(s.Store.SessionGone(session))
			free := time.Now()
			s.Await(pageHas(s, h2, `<rect class="unknown"`))
			lapse := lastEvents(s, h2, 1)[0]
			s.Equal([]string{h1.Name, ""}, []string{lapse.From, lapse.To})
			s.WithinRange(lapse.Time, killed, free.Add(scene.Slack))
			row, err := s.CLI.StatusRow(h2)
			s.NoError(err)
			s.Equal(lapse.Time.Format(time.RFC3339Nano), row.Text("since"))
			s.Contains(s.CLI.Fail(h2, "status", s.VIP.String()).Stdout, "Its lock has been free since")

			_, page := s.HTTP.Ask(h2, "/")
			if time.Since(lapse.Time) < scene.SessionTTL {
				s.NotContains(page, redBar, "an owner that is cut off from Consul would still serve")
			}
			s.Pass(time.Until(lapse.Time.Add(scene.SessionTTL + time.Second))) // a page may be half a second old
			s.Holds(s.Addresses.Unbound())
			s.Equal(red, pageHas(s, h2, redBar).Seen() == nil, "whether the timeline is red")

			s.CLI.Succeed(h2, "unpin", s.VIP.String())
			s.Await((&historyScene{Scene: s}).journalled(h2, killed))
			events := lastEvents(s, h2, 2)
			s.Equal(lapse.Time, events[0].Time)
			s.Equal([]string{"dead-process", "", h2.Name}, []string{events[0].Cause, events[1].From, events[1].To})
		})
	}
}

const redBar = `<rect class="gap"`

// TestHistoryAfterAllAgentsHaveDied has no member that could see the lock become free.
func TestHistoryAfterAllAgentsHaveDied(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	h1, h2 := s.Servers[0], s.Servers[1]
	s.Store.Put(scene.PinKey(s.VIP), h1.Name)
	owner := s.Start(h1, scene.Config{})
	s.Await((&historyScene{Scene: s}).journalled(h1, time.Time{}))
	session := s.Store.Session()
	s.NoError(owner.Kill())
	s.Await(s.Store.SessionGone(session))
	s.Contains(lastEvents(s, h2, 1)[0].Detail, "no member has recorded since when")

	s.StartFrom(h2, s.Configure(h2, s.HTTP.Listening()+s.HCL(scene.Config{})))
	s.Await(pageHas(s, h2, `<rect class="unknown"`, "had ended by this time"))
}

// TestPageOfAJobWithOneInstance deploys a pool's service to another host. Nothing of that is red.
func TestPageOfAJobWithOneInstance(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	h1, h2 := s.Servers[0], s.Servers[1]
	s.Services.StartPool(h1, scene.Config{})
	s.Services.StartPool(h2, scene.Config{})
	service := s.Services.Register(h1, "web", api.HealthPassing, scene.AddressTag(s.VIP))
	s.Await(s.OwnedBy(h1))
	s.Services.Register(h2, "web", api.HealthPassing, scene.AddressTag(s.VIP))
	s.Await(s.Store.AllContend(h2))
	s.NoError(s.Cluster.Of(h1).API.Agent().ServiceDeregister(service))
	s.Await(pageHas(s, h2, "<td>service-left</td>", "no standby", "no problem"))
	_, page := s.HTTP.Ask(h2, "/")
	s.NotRegexp(`class="(problem|failure)"`, page)
}

// lastEvents returns the last n events of the history.
func lastEvents(s *scene.Scene, h *lab.Host, n int) (events []event) {
	s.T.Helper()
	s.NoError(json.Unmarshal([]byte(s.CLI.Succeed(h, "history", "-json", s.VIP.String())), &events))
	s.GreaterOrEqual(len(events), n, "%+v", events)
	return events[len(events)-n:]
}
