package operator

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// recordPrinted is the record that "consul kv get" prints.
func recordPrinted(s *scene.Scene, h *lab.Host) (r scene.Record) {
	s.T.Helper()
	s.NoError(json.Unmarshal([]byte(s.Store.Printed(h)), &r))
	return r
}

// shows requires a state, an owner and a part of the note in the status. The owner
// of a free address is "".
func shows(s *scene.Scene, h *lab.Host, state, owner, note string) {
	s.T.Helper()
	s.Await(s.CLI.StatusIs(h, state))
	row := s.CLI.Status(h)
	s.Equal(state, row["state"])
	s.Equal(owner, row.Text("node"), "owner")
	s.Contains(row.Text("note"), note)
}

// TestHeldRecord reads the record of an owner.
func TestHeldRecord(t *testing.T) {
	s := scene.New(t)
	h1, h2 := s.Servers[0], s.Servers[1]
	s.StartOn(scene.Config{}, h1)
	s.Settled()
	r := recordPrinted(s, h2)
	s.Equal(scene.Record{
		State: "held", Node: h1.Name, Interface: "eth0", MAC: h1.MAC.String(),
		Since: r.Since, Session: s.Store.Session(), TTL: r.TTL,
	}, r)
	shows(s, h2, "held", h1.Name, "")
}

// TestReleasedRecord reads the record that a stopped owner leaves.
func TestReleasedRecord(t *testing.T) {
	s := scene.New(t)
	h1, h2 := s.Servers[0], s.Servers[1]
	p := s.StartOn(scene.Config{}, h1)[0]
	s.Pass(scene.UnknownOwnerGone)
	s.Stop(p)
	r := recordPrinted(s, h2)
	s.Equal(scene.Record{State: "released", Node: h1.Name, Reason: r.Reason}, r)
	shows(s, h2, "free", "", "released by "+h1.Name+": stopped by signal: terminated; no members")
}

// TestRecordAfterCrash reads the record that a killed owner leaves: it is as it was.
func TestRecordAfterCrash(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	h1, h2 := s.Servers[0], s.Servers[1]
	p := s.StartOn(scene.Config{}, h1)[0]
	held := s.Store.Printed(h2)
	s.NoError(p.Kill())
	s.Await(s.CLI.StatusIs(h2, "free"))
	s.Equal(held, s.Store.Printed(h2))
	shows(s, h2, "free", "", h1.Name+" stopped without releasing it; no members")
}

// TestRecordOfConsulLock reads the lock while "consul lock" holds it.
func TestRecordOfConsulLock(t *testing.T) {
	s := scene.New(t)
	h1, h2 := s.Servers[0], s.Servers[1]
	lock := s.StartConsulLock(h1)
	s.Await(lock.Holds())
	s.Empty(s.Store.Printed(h2))
	shows(s, h2, "foreign", h1.Name, "Consul lock for")
	lock.Release()
	s.Await(scene.Ended(lock.Process))
	s.Nil(s.Store.Get(scene.LockKey(s.VIP)), "consul lock deletes what it has created")
}

// rows are the states that "status -watch -json" has printed so far.
func rows(s *scene.Scene, p *lab.Process) (all []scene.Row) {
	s.T.Helper()
	for line := range strings.Lines(p.String()) {
		var now []scene.Row
		if strings.HasSuffix(line, "\n") && strings.HasPrefix(line, "[") {
			s.NoError(json.Unmarshal([]byte(line), &now))
			all = append(all, now...)
		}
	}
	return all
}

// watchShows is met when the last state that "status -watch -json" has printed is
// this, with this owner. The owner of a free address is "".
func watchShows(s *scene.Scene, watch *lab.Process, state, owner string) scene.Condition {
	return scene.Expect(fmt.Sprintf("status -watch to show %s by %q", state, owner), func() error {
		all := rows(s, watch)
		if len(all) == 0 {
			return errors.New("nothing")
		}
		if last := all[len(all)-1]; last.Text("state") != state || last.Text("node") != owner {
			return fmt.Errorf("%v", last)
		}
		return nil
	})
}

// watch starts "status -watch" on a host.
func watch(s *scene.Scene, h *lab.Host, flags ...string) *lab.Process {
	s.T.Helper()
	args := append([]string{s.ConsulVIP, "status", "-watch", "-prefix=" + s.Name}, flags...)
	return s.Launch(h, "status -watch", lab.Command{Args: args})
}

// TestStatusWatch follows an address from one node to another and to no node.
func TestStatusWatch(t *testing.T) {
	s := scene.New(t)
	procs := s.StartOn(scene.Config{}, s.Servers[:2]...)
	h1, h2, h3 := procs[0].Host, procs[1].Host, s.Servers[2]
	watch := watch(s, h3, "-json")
	s.Await(watchShows(s, watch, "held", h1.Name))
	s.CLI.Succeed(h3, "move", s.VIP.String())
	s.Await(watchShows(s, watch, "held", h2.Name))
	for _, p := range procs {
		s.Stop(p)
	}
	s.Await(watchShows(s, watch, "free", ""))
	s.Signal(watch, syscall.SIGTERM)
	s.Exits(watch, 0, scene.Soon)
}

// TestStatusWatchTable prints one table after the other, without colours.
func TestStatusWatchTable(t *testing.T) {
	s := scene.New(t)
	p := s.StartOn(scene.Config{}, s.Servers[0])[0]
	table := watch(s, s.Servers[2])
	prints := func(pattern string) scene.Condition {
		return scene.Expect("output that matches "+pattern, func() error {
			if !regexp.MustCompile(pattern).MatchString(table.String()) {
				return errors.New(table.String())
			}
			return nil
		})
	}
	vip := regexp.QuoteMeta(s.VIP.String())
	s.Await(prints(`^VIP .*\n` + vip + ` +held +` + p.Host.Name + ` .*\n`))
	s.Stop(p)
	s.Await(prints(`(?s)^VIP .*\n\nVIP .*\n` + vip + ` +free `))
	s.NotContains(table.String(), "\x1b")
	s.Signal(table, syscall.SIGINT)
	s.Exits(table, 0, scene.Soon)
}

// TestStatusOfPinWithoutMember has the status complain of an address that is pinned
// to a node which is gone.
func TestStatusOfPinWithoutMember(t *testing.T) {
	s := scene.New(t)
	p := s.StartOn(scene.Config{}, s.Servers[0])[0]
	h1, h3 := p.Host, s.Servers[2]
	s.CLI.Succeed(h3, "status")
	s.Store.Put(scene.PinKey(s.VIP), h1.Name)
	s.Stop(p)
	r := s.CLI.Fail(h3, "status")
	s.Contains(r.Stdout, "pinned to "+h1.Name+", which is not a member")
	s.Contains(r.Stderr, "no owner: "+s.VIP.String())
}

// TestStatusWatchWithoutConsul goes on where there is no Consul, and complains once.
func TestStatusWatchWithoutConsul(t *testing.T) {
	s := scene.New(t)
	watch := watch(s, s.Servers[0], "-http-addr=127.0.0.1:1")
	s.Await(scene.Outputs(watch, "trying again"))
	s.Pass(scene.Calm) // some more tries
	s.Signal(watch, syscall.SIGTERM)
	s.Exits(watch, 0, scene.Soon)
	s.Equal(1, strings.Count(watch.String(), "\n"), "lines of %s", watch)
}
