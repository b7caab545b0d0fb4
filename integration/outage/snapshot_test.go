package outage

import (
	"bytes"
	"io"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestSnapshotRestored restores a snapshot of Consul while the address is served. The
// owner notices that its lock is gone, although the index of the keys has gone back.
func TestSnapshotRestored(t *testing.T) {
	t.Parallel()
	w := scene.OwnLab(t, lab.Clients.Cluster())
	t.Run("without the session", func(t *testing.T) { testSnapshotWithoutSession(t, scene.NewIn(t, w)) })
	t.Run("with another owner", func(t *testing.T) { testSnapshotWithAnotherOwner(t, scene.NewIn(t, w)) })
}

// testSnapshotWithoutSession restores a snapshot from before there was an instance.
func testSnapshotWithoutSession(t *testing.T, s *scene.Scene) {
	h1, h2 := s.Servers[0], s.Servers[1]
	snapshot := snapshot(s)
	procs := s.StartOn(scene.Config{}, h1, h2)
	session := s.Store.Session()
	restore(s, snapshot)
	if pair := s.Store.Get(scene.LockKey(s.VIP)); pair != nil {
		s.NotEqual(session, pair.Session, "the lock is gone, or another instance has it already")
	}
	s.Exits(procs[0], 4, scene.HoldTime+scene.Slack)
	s.Holds(s.Addresses.NotOn(h1))
	s.OwnedAnew(session)
	s.Await(s.OwnedBy(h2))
	s.Traffic.Seen(h1, h2)
}

// testSnapshotWithAnotherOwner restores a snapshot in which the lock has another owner.
// The sessions of both are in it.
func testSnapshotWithAnotherOwner(t *testing.T, s *scene.Scene) {
	h1, h2 := s.Servers[0], s.Servers[1]
	procs := s.StartOn(scene.Config{}, h1, h2)
	s.Await(s.Store.MemberOn(h2))
	snapshot := snapshot(s)
	s.CLI.Succeed(h1, "move", s.VIP.String(), "-to="+h2.Name)
	s.Await(s.OwnedBy(h2))
	restore(s, snapshot)
	s.Exits(procs[1], 4, scene.HoldTime+scene.Slack)
	s.AwaitWithin(2*scene.Soon, s.OwnedBy(h1))
	s.Traffic.Seen(h1, h2, h1)
	s.Running(procs[0])
}

// snapshot saves all that Consul knows.
func snapshot(s *scene.Scene) (snapshot []byte) {
	s.T.Helper()
	s.Retry("saving a snapshot", func() error {
		text, _, err := s.ConsulServer.API.Snapshot().Save(nil)
		if err != nil {
			return err
		}
		defer text.Close()
		snapshot, err = io.ReadAll(text)
		return err
	})
	return snapshot
}

// restore makes Consul know what it knew then.
func restore(s *scene.Scene, snapshot []byte) {
	s.T.Helper()
	s.NoError(s.ConsulServer.API.Snapshot().Restore(nil, bytes.NewReader(snapshot)))
}
