package integration

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// groupBlock is the part of a configuration that is about a group, with more lines for its block.
func groupBlock(name, lines string, vips ...netip.Addr) string {
	text := fmt.Sprintf("group %q {\n%s\n", name, lines)
	for _, vip := range vips {
		text += block(vip, fmt.Sprintf("dead_man = %q", deadMan))
	}
	return text + "}\n"
}

// newGroupScene prepares a scene with n addresses, whose families alternate.
func newGroupScene(t *testing.T, n int) *scene {
	t.Helper()
	var vips []netip.Addr
	for i := range n {
		vips = append(vips, []family{ipv4, ipv6}[i%2].addr(int(addresses.Add(1))))
	}
	return newSceneWith(t, sharedLabOf(t, lab.Clients), everyAddress, vips...)
}

// together waits until one host other than old serves these addresses, and returns it.
func (s *scene) together(old *lab.Host, vips ...netip.Addr) (owner *lab.Host) {
	s.t.Helper()
	s.awaitWithin(2*soon, condition{fmt.Sprintf("%v together on a new host", vips), func() error {
		for i, vip := range vips {
			pair, r, err := s.lock(vip)
			if i == 0 {
				owner = s.host(r.Node)
			}
			if err != nil || !r.settled() || pair.Session == "" || owner == old || s.host(r.Node) != owner {
				return fmt.Errorf("%s with the record %+v: %w", vip, r, err)
			}
		}
		return s.allOn(owner, vips...).seen()
	}})
	return owner
}

// groupMoves requires that an event moves all addresses from a host to one other, each in one step. It returns
// that host, and logs how far apart they have arrived.
func (s *scene) groupMoves(event string, from *lab.Host, cause func()) *lab.Host {
	s.t.Helper()
	began := time.Now()
	cause()
	to := s.together(from, s.vips...)
	var arrived []time.Time
	s.await(condition{"a log line for each takeover after " + event, func() error {
		arrived = nil
		for _, p := range s.instances {
			for _, e := range logged(p, "state changed") {
				if e.Get("state") == "active" && e.Time().After(began) {
					s.Equal(to.Name, p.Host.Name, "after %s: a host that has served %s", event, e.Get("vip"))
					arrived = append(arrived, e.Time())
				}
			}
		}
		if len(arrived) < len(s.vips) {
			return fmt.Errorf("%d", len(arrived))
		}
		return nil
	}})
	s.Len(arrived, len(s.vips), "takeovers after %s", event)
	slices.SortFunc(arrived, time.Time.Compare)
	s.t.Logf("%s: on %s within %v of each other", event, to.Name, arrived[len(arrived)-1].Sub(arrived[0]))
	return to
}

// startGroup starts instances with a configuration that may depend on the host. It returns the host
// that has all addresses.
func (s *scene) startGroup(hcl func(*lab.Host) string) *lab.Host {
	s.t.Helper()
	for _, h := range s.Servers {
		s.startFrom(h, s.configure(h, s.head(config{})+hcl(h)))
	}
	for _, h := range s.Servers {
		s.await(s.allContend(h))
	}
	return s.together(nil, s.vips...)
}

// allContend is met when a host contends for all addresses, and is fit for them.
func (s *scene) allContend(h *lab.Host) condition {
	return condition{h.Name + " to contend for all addresses", func() error {
		priorities, err := s.priorities(h)
		if err == nil && slices.ContainsFunc(s.vips, func(vip netip.Addr) bool { return priorities[vip] != 100 }) {
			err = fmt.Errorf("%v", priorities)
		}
		return err
	}}
}

// restart starts the instance of a host again.
func (s *scene) restart(h *lab.Host) {
	s.t.Helper()
	s.startFrom(h, filepath.Join(h.Dir, s.name+".hcl"))
	s.await(s.allContend(h))
}

// TestGroupMovesAsOne moves a group of both families for every planned reason, and after a crash.
func TestGroupMovesAsOne(t *testing.T) {
	t.Parallel()
	s := newGroupScene(t, 3)
	down := func(h *lab.Host) string { return filepath.Join(h.Dir, s.name+".down") }
	h := s.startGroup(func(h *lab.Host) string {
		return groupBlock("web", `require = ["up"]`, s.vips...) +
			fmt.Sprintf("check \"up\" {\ncommand = [\"test\", \"!\", \"-e\", %q]\ninterval = \"2s\"\ntimeout = \"1900ms\"\nrise = 1\n}\n", down(h))
	})
	s.Equal("web", s.status(h).text("group"))
	s.Equal(2, s.command(h, "move", "wbe").code)

	other := s.vips[1].String()
	for _, args := range [][]string{{"move", "web"}, {"move", other}, {"move", "web", "-pin=false"}, {"release", "web"}, {"release", other}} {
		h = s.groupMoves(strings.Join(args, " "), h, func() { s.Contains(s.succeed(h, args...), "web") })
	}
	h = s.groupMoves("a release key", h, func() { s.put(releaseKey(s.vips[1]), h.Name) })

	old := h
	h = s.groupMoves("drain", h, func() { s.succeed(h, "drain", "-node="+h.Name) })
	s.succeed(h, "undrain", "-node="+old.Name)
	unfit := h
	h = s.groupMoves("a failing check", h, func() { s.NoError(os.WriteFile(down(h), nil, 0o644)) })
	old = h
	h = s.groupMoves("a stop", h, func() { s.stop(s.instanceOn(h)) })
	s.restart(old)

	// A member leaves a free lock to a better one for only 100 ms. So one step is certain only without a rival.
	s.succeed(h, "drain", "-node="+unfit.Name)
	s.groupMoves("a crash", h, func() { s.NoError(s.instanceOn(h).Kill()) })
	s.succeed(h, "undrain", "-node="+unfit.Name)
	s.restart(h)
	s.NoError(s.instanceOn(old).Kill())
	s.await(s.allOn(h, s.vips...))
}

// addInterface gives every host an interface eth1 in 10.98.0.0/24, until the end of the test.
func (s *scene) addInterface() {
	s.t.Helper()
	for i, h := range s.Servers {
		const ignore = "net/ipv4/conf/all/arp_ignore" // else both interfaces would answer for the addresses of either
		s.NoError(h.SetSysctl(ignore, "1"))
		s.t.Cleanup(func() { s.NoError(h.SetSysctl(ignore, "0")) })
		s.NoError(h.AddInterface("eth1", net.HardwareAddr{2, 0, 0, 0, 98, byte(1 + i)}))
		s.NoError(h.AddAddress("eth1", netip.PrefixFrom(addr(10, 98, 0, byte(1+i)), 24)))
		s.t.Cleanup(func() { s.NoError(h.RemoveInterface("eth1")) })
	}
}

// TestGroupOnTwoInterfaces has a router lose one of its cables, then all routers, and then the owner die.
func TestGroupOnTwoInterfaces(t *testing.T) {
	inside, outside := ipv4.addr(int(addresses.Add(1))), addr(10, 98, 0, 100)
	s := newSceneWith(t, sharedLabOf(t, lab.Clients), everyAddress, inside, outside)
	s.addInterface()
	h := s.startGroup(func(*lab.Host) string { return groupBlock("router", "", s.vips...) })
	s.ownerHeard()
	unplug := func(h *lab.Host) { s.NoError(h.Unplug("eth1")) }
	old := h
	h = s.groupMoves("the loss of one carrier", h, func() { unplug(h) })

	for _, other := range s.Servers {
		if other != old && other != h {
			unplug(other)
			s.await(s.ineligibleOn(other, "down"))
		}
	}
	index := s.index(inside)
	unplug(h)
	s.await(s.noteSays(h, "group router is served without "+outside.String()))
	s.pass(calm)
	s.Equal(index, s.index(inside), "the other address stays")

	s.NoError(h.Plug("eth1"))
	s.Equal(h, s.together(nil, s.vips...))
	for _, other := range s.Servers {
		s.NoError(other.Plug("eth1"))
		s.await(s.allContend(other))
	}
	s.ownerHeard()
	s.groupMoves("the owner's death", h, func() {
		unplug(h)
		s.dies(h)
	})
}

// TestGroupWithoutOneAddress takes one address from a group in three ways. The others still move together.
func TestGroupWithoutOneAddress(t *testing.T) {
	t.Parallel()
	s := newGroupScene(t, 3)
	h := s.startGroup(func(*lab.Host) string {
		return strings.ReplaceAll(groupBlock("web", "", s.vips...), "dead_man", "on_conflict = \"contend\"\ndead_man")
	})
	rest := s.vips[1:]
	restMoves := func() {
		s.t.Helper()
		s.Equal(h, s.together(nil, rest...))
		s.await(s.noteSays(h, "group web is served without "+s.vip.String()))
		s.succeed(h, "move", "web", "-pin=false")
		h = s.together(h, rest...)
	}
	s.succeed(h, "release", "-hold", s.vip.String())
	restMoves()

	lock := s.startConsulLock(h)
	s.await(lock.holds())
	s.succeed(h, "unpin", s.vip.String())
	restMoves()
	lock.release()
	s.Equal(h, s.together(nil, s.vips...))

	leave := s.contest()
	s.await(s.contestedBy(s.Observer))
	restMoves()
	leave()
	s.Equal(h, s.together(nil, s.vips...))
}

// TestGroupsComeAndGo makes two groups of six spread addresses, host by host and beside a release without
// groups, and dissolves them again.
func TestGroupsComeAndGo(t *testing.T) {
	t.Parallel()
	s := newGroupScene(t, 6)
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	alone := s.hcl(config{})
	s.startFrom(h1, s.configure(h1, alone))
	s.startFrom(h2, s.configure(h2, alone))
	old := s.startAs(h3, lab.Command{Args: []string{releasedBinary(t, "6525974"), "agent", "-config=" + s.configure(h3, alone)}})
	for _, h := range s.Servers {
		s.await(s.memberOn(h))
	}
	s.settled()
	for i, vip := range s.vips { // web has two addresses on h1, and db two on h2
		s.succeed(h1, "move", vip.String(), "-to="+[]string{"h2", "h1", "h1", "h1", "h2", "h2"}[i])
		s.succeed(h1, "unpin", vip.String())
	}
	reload := func(hcl string, hosts ...*lab.Host) {
		for _, h := range hosts {
			p := s.instanceOn(h)
			reloads := len(logged(p, "configuration reloaded"))
			s.configure(h, hcl)
			s.signal(p, syscall.SIGHUP)
			s.await(logs(p, "configuration reloaded", reloads+1))
		}
	}
	web, db := s.vips[:3], s.vips[3:]
	grouped, before := s.head(config{})+groupBlock("web", "", web...)+groupBlock("db", "", db...), s.indexes()
	reload(grouped, h1, h2)
	s.await(s.noteSays(h1, "members disagree about group web: h3 runs an older version without groups"))
	doctor, _ := h1.Run(t.Context(), lab.Command{Args: []string{s.ConsulVIP, "doctor", "-config=" + s.configure(h1, grouped)}})
	s.Contains(string(doctor), "members disagree about group db: h3 runs an older version")
	s.pass(calm)
	s.Equal(before, s.indexes(), "nothing moves while the members disagree")

	s.stop(old)
	s.Equal(h1, s.together(nil, web...))
	s.Equal(h2, s.together(nil, db...))
	for _, vip := range []netip.Addr{web[1], web[2], db[1], db[2]} {
		s.Equal(before[vip], s.index(vip), "%s has stayed", vip)
	}

	before = s.indexes()
	reload(alone, h1, h2)
	s.pass(calm)
	s.Equal(before, s.indexes(), "nothing moves when the groups are dissolved")
}

// TestGroupsSpread starts three hosts with three groups.
func TestGroupsSpread(t *testing.T) {
	t.Parallel()
	s := newGroupScene(t, 6)
	hcl := s.head(config{})
	for i := range 3 {
		hcl += groupBlock(fmt.Sprint("g", i), "preempt = true\npreempt_delay = \"1s\"", s.vips[2*i:2*i+2]...)
	}
	s.startWith(hcl, s.Servers...)
	s.await(condition{"one group on each host", func() error {
		var owners []*lab.Host
		for vips := range slices.Chunk(s.vips, 2) {
			owners = append(owners, s.together(nil, vips...))
		}
		if owners[0] == owners[1] || owners[1] == owners[2] || owners[0] == owners[2] {
			return fmt.Errorf("%v", names(owners))
		}
		return nil
	}})
}

// TestRouteOfAGroup has the hooks of examples/router.hcl add a route, and a hook keep a diary of the group.
func TestRouteOfAGroup(t *testing.T) {
	t.Parallel()
	tries(t, routeOfAGroup)
}

// arrivalWait is how long the hook of a group waits for its other addresses.
const arrivalWait = 2 * time.Second

func routeOfAGroup(t *testing.T) {
	s := newGroupScene(t, 2)
	h1, h2 := s.Servers[0], s.Servers[1]
	example := example(t, "router.hcl")
	hook := strings.NewReplacer("10.77.0.100", s.vip.String(), `"router"`, `"web"`).Replace(example[strings.Index(example, `hook "`):])
	diary := func(h *lab.Host) string { return filepath.Join(h.Dir, s.name+".diary") }
	for _, h := range []*lab.Host{h1, h2} {
		s.startWith(s.head(config{})+groupBlock("web", "", s.vips...)+hook+fmt.Sprintf(`hook "diary" {
  groups  = ["web"]
  on      = ["acquired", "pre_release", "released", "lost"]
  command = ["sh", "-c", "echo $CONSUL_VIP_HOOK_EVENT $CONSUL_VIP_HOOK_GROUP $CONSUL_VIP_HOOK_ADDRESSES >>%s"]
}
`, diary(h)), h)
		s.Equal(h1, s.together(nil, s.vips...))
	}
	routed := func(h *lab.Host, want bool) condition {
		return condition{fmt.Sprintf("a route from %s on %s: %t", s.vip, h.Name, want), func() error {
			routes, err := h.Run(t.Context(), lab.Command{Args: []string{"ip", "route", "show", "198.51.100.0/24"}})
			if err == nil && strings.Contains(string(routes), "src "+s.vip.String()) != want {
				err = fmt.Errorf("%q", routes)
			}
			return err
		}}
	}
	wrote := func(h *lab.Host, events ...string) condition {
		return condition{fmt.Sprintf("the events %q on %s", events, h.Name), func() error {
			end := fmt.Sprintf(" web %s %s\n", s.vips[0], s.vips[1])
			if text, _ := os.ReadFile(diary(h)); string(text) != strings.Join(events, end)+end {
				return fmt.Errorf("%q", text)
			}
			return nil
		}}
	}
	s.await(routed(h1, true))
	s.groupMoves("move", h1, func() { s.succeed(h1, "move", "web", "-pin=false") })
	s.holds(routed(h1, false))
	s.await(routed(h2, true))
	s.await(wrote(h1, "acquired", "pre_release", "released"))
	s.await(wrote(h2, "acquired"))

	s.NoError(os.Remove(diary(h1)))
	killed := time.Now()
	s.NoError(s.instanceOn(h2).Kill())
	s.Equal(h1, s.together(h2, s.vips...))
	s.holds(routed(h2, false))
	s.await(routed(h1, true))
	s.await(condition{"a hook on h1", func() error {
		if text, err := os.ReadFile(diary(h1)); !strings.HasSuffix(string(text), "\n") {
			return fmt.Errorf("%q, %v", text, err)
		}
		return nil
	}})
	if seen := wrote(h1, "acquired").seen(); seen != nil { // the kernel of h2 drops the addresses one by one
		arrived := slices.DeleteFunc(logged(s.instanceOn(h1), "state changed"), func(e lab.Entry) bool {
			return e.Get("state") != "active" || e.Time().Before(killed)
		})[0].Time()
		s.missed(fmt.Sprintf("one hook for the whole group, not %v,", seen), arrived, arrived.Add(arrivalWait))
	}
}
