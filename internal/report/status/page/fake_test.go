package page

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/internal/lib/latest"
	"github.com/consul-vip/consul-vip/internal/report/history"
	"github.com/consul-vip/consul-vip/internal/report/status"
)

// fakeSource is a source whose view a test changes.
type fakeSource struct {
	view latest.Latest[*View]

	mu    sync.Mutex // guards the following fields
	views int        // that were made
	err   error
}

func newFakeSource(v *View) *fakeSource {
	s := &fakeSource{}
	s.view.Set(v)
	return s
}

func (s *fakeSource) View(context.Context) (*View, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.views++
	v, _ := s.view.Get()
	return v, s.err
}

func (s *fakeSource) Changed() <-chan struct{} {
	_, changed := s.view.Get()
	return changed
}

// count returns how many views were made.
func (s *fakeSource) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.views
}

// fail has all further views fail; nil: none.
func (s *fakeSource) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = err
}

// move gives an address another owner.
func (s *fakeSource) move(i int, to string) {
	old, _ := s.view.Get()
	v := *old
	v.Addresses = append([]Address(nil), old.Addresses...)
	a := &v.Addresses[i]
	move := history.Event{Time: noon, Addresses: []string{a.VIP}, From: a.Node, To: to, Cause: cause.Stop, Down: new(history.Milliseconds(12))}
	v.Events = append([]history.Event{move}, old.Events...)
	a.Node = to
	s.view.Set(&v)
}

// noon is when everything in the views was seen.
var noon = time.Date(2026, 5, 4, 12, 0, 0, 0, time.UTC)

// healthy is a cluster of three hosts whose addresses are all well.
func healthy(addresses int) *View {
	contact, left := noon, status.Milliseconds(27300)
	v := &View{Local: &status.Snapshot{
		Node: "h1", Version: "1.4.0", Prefix: "consul-vip", Started: noon.Add(-50 * time.Hour),
		Consul: status.Consul{Answers: true, LastContact: &contact, Session: "1f0c9a2b", HoldLeft: &left},
	}}
	for i := range addresses {
		owner := i%3 + 1
		vip := fmt.Sprintf("10.77.%d.%d", i/250, i%250+1)
		v.Addresses = append(v.Addresses, Address{
			VIP: vip, State: "held", Node: fmt.Sprintf("h%d", owner), Interface: "eth1",
			MAC: fmt.Sprintf("02:42:0a:4d:00:%02d", owner), Since: noon.Add(-time.Duration(i*i) * time.Minute),
			Members: []Member{{Node: "h1", Priority: 100}, {Node: "h2", Priority: 100}, {Node: "h3", Priority: 200}},
		})
		state := "standby"
		if owner == 1 {
			state = "active"
		}
		v.Local.Addresses = append(v.Local.Addresses, status.Address{VIP: vip, State: state, Serving: owner == 1, Lock: "held", Owner: fmt.Sprintf("h%d", owner)})
	}
	return v
}

// troubled is a cluster with one of every kind of problem.
func troubled() *View {
	v := healthy(12)
	since := noon.Add(-13 * time.Second)
	l := v.Local
	l.Consul.Answers, l.Consul.FailingSince, l.Consul.LastContact = false, &since, &since
	l.Consul.Error = `Get "http://127.0.0.1:8500/v1/kv/consul-vip": dial tcp 127.0.0.1:8500: connect: connection refused`
	left := status.Milliseconds(14200)
	l.Consul.HoldLeft = &left
	l.ReloadFailed = "/etc/consul-vip.hcl:12,3-9: unknown key \"adress\""
	l.Stuck = []string{"renewal of the session", "watch of the keys"}
	l.Addresses[0].Failing = "hook attach: exit status 1: no route to the API"
	l.Checks = []status.Check{
		{Name: "dns", Fit: true, Known: true, Since: noon.Add(-time.Hour)},
		{Name: "ingress", Known: true, Reason: "GET http://127.0.0.1:8080/ping: HTTP 503", Since: since},
		{Name: "api", Known: true, Flapping: true, Reason: "failed 4 times in 5 min", Since: since},
		{Name: "new", Since: since},
	}
	l.HostChecks = []status.HostCheck{
		{Node: "h2", Host: "10.77.0.12", Interface: "eth1", Addresses: []string{"10.77.0.2", "10.77.0.5"}, State: "alive", Since: noon.Add(-time.Hour), Misses: 3},
		{Node: "h3", Host: "10.77.0.13", Interface: "eth1", Addresses: []string{"10.77.0.3"}, State: "dead", Since: since, Missed: 3, Misses: 3},
	}
	l.Transitions = []status.Transition{
		{Time: noon.Add(-time.Minute), VIP: "10.77.0.1", From: "standby", To: "acquired", Reason: "h3 stopped without releasing it"},
		{Time: noon.Add(-time.Minute), VIP: "10.77.0.1", From: "acquired", To: "active", Reason: "bound"},
	}
	troubleAddresses(v.Addresses)
	v.Events = []history.Event{
		{Time: noon.Add(-time.Minute), Addresses: []string{"10.77.0.1"}, From: "h3", To: "h1", Cause: cause.DeadHost, Detail: "its host did not answer", Down: new(history.Milliseconds(412))},
		{Time: noon.Add(-time.Hour), Addresses: []string{"10.77.0.9"}, To: "h3", Cause: cause.Vacant},
	}
	return v
}

func troubleAddresses(a []Address) {
	a[3].State, a[3].Node, a[3].Interface, a[3].MAC, a[3].Problem = "free", "", "", "", true
	a[3].Note = "released by h1: its hold was refused; h2 cannot take it: link eth1 is down"
	a[3].Members[1].Ineligible = "link eth1 is down"
	a[4].State, a[4].Node, a[4].Interface, a[4].MAC, a[4].Note, a[4].Problem = "foreign", "nomad-7", "", "", "consul lock", true
	a[5].Members[0].Drained = true
	a[6].Members[2].Unfit = "check ingress: HTTP 503"
	a[7].Members[1].RanksLast = true
	a[8].Pin, a[9].Pin = "h3", "-"
	a[9].State, a[9].Node, a[9].Interface, a[9].MAC, a[9].Problem = "free", "", "", "", true
	a[10].Members, a[10].Note, a[10].Problem = a[10].Members[1:2], "no other member could take it over", true
	a[11].State, a[11].Node = "unknown", ""
}

// hostile has texts that try to break the page.
func hostile() *View {
	v := healthy(2)
	evil := "</td></table><script>alert(1)</script>\r\n\r\nevent: rows\ndata: <img src=x onerror=alert(1)>\x00\x1b[2J\u202e\"'>" + strings.Repeat("long ", 200_000)
	l := v.Local
	l.Node, l.Version, l.Prefix, l.ReloadFailed, l.Stuck = evil, evil, evil, evil, []string{evil}
	l.Checks = []status.Check{{Name: evil, Reason: evil}}
	l.HostChecks = []status.HostCheck{{Node: evil, Host: evil, Interface: evil, Addresses: []string{evil}, State: evil}}
	l.Transitions = []status.Transition{{VIP: evil, From: evil, To: evil, Reason: evil}}
	l.Addresses[0] = status.Address{VIP: evil, State: evil, Failing: evil}
	v.Addresses[0] = Address{VIP: evil, State: evil, Node: evil, Interface: evil, MAC: evil, Pin: evil, Note: evil,
		Members: []Member{{Node: evil, Unfit: evil + ".", Ineligible: evil + "."}}}
	v.Events = []history.Event{{Time: noon, Addresses: []string{evil, evil + "."}, From: evil, To: evil, Cause: cause.Cause(evil), Detail: evil}}
	v.Unread = evil
	return v
}
