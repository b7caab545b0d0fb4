package outage

import (
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// retries is how many requests prove that an instance goes on asking.
const retries = 3

// replaced is met when the front has answered so many requests in place of Consul.
func replaced(f *lab.Front, times int) scene.Condition {
	return scene.Expect(fmt.Sprintf("%d requests answered in place of Consul", times), func() error {
		if n := f.Replaced(); n < times {
			return fmt.Errorf("%d", n)
		}
		return nil
	})
}

// TestStandbySurvivesBadAnswers has a standby's Consul agent answer everything that
// a proxy or an agent in trouble does. Then the standby still takes over.
func TestStandbySurvivesBadAnswers(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	h1, h2 := s.Servers[0], s.Servers[1]
	owner := s.StartOn(scene.Config{}, h1)[0]
	f := s.Faults.Front(h2)
	standby := s.StartStandby(h2, s.Faults.ViaFront())

	for _, bad := range []struct {
		status            int
		contentType, body string
	}{
		{http.StatusInternalServerError, "text/plain", "No cluster leader"},
		{http.StatusTooManyRequests, "text/plain", "Your IP is issuing too many concurrent connections"},
		{http.StatusOK, "text/html", "<html><body>Please log in</body></html>"},
		{http.StatusOK, "application/json", "\x00garbage"},
		{http.StatusOK, "application/json", ""},
		{http.StatusOK, "application/json", "null"},
	} {
		f.Answer(bad.status, bad.contentType, bad.body)
		s.Await(replaced(f, retries))
		f.PassOn()
		s.Await(s.Store.MemberOn(h2))
		s.True(standby.Running(), "it must go on after %d %q", bad.status, bad.body)
	}
	complaints := 0
	for _, e := range standby.Entries() {
		if level := e.Get("@level"); level == "warn" || level == "error" {
			complaints++
		}
	}
	t.Logf("%d complaints in the log", complaints)

	s.Stop(owner)
	s.AwaitWithin(2*scene.Soon, s.OwnedBy(h2))
	s.Traffic.Seen(h1, h2)
}

// TestStandbyWaitsForConsul starts an instance before its Consul agent.
func TestStandbyWaitsForConsul(t *testing.T) {
	s := scene.New(t)
	h1 := s.Servers[0]
	p := s.Start(h1, s.Faults.ViaFront())
	s.Await(scene.Outputs(p, "connection refused"))
	s.Pass(scene.Calm)
	s.Running(p)
	s.Faults.Front(h1)
	s.Await(s.OwnedBy(h1))
}

// TestOwnerSurvivesShortOutage has the owner's Consul agent fail for a moment.
func TestOwnerSurvivesShortOutage(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	h1, h2 := s.Servers[0], s.Servers[1]
	f := s.Faults.Front(h1)
	p := s.StartOn(s.Faults.ViaFront(), h1)[0]
	s.StartStandby(h2, scene.Config{})
	ownership := s.Ownership(p)
	f.Answer(http.StatusInternalServerError, "text/plain", "No cluster leader")
	s.Await(replaced(f, 1))
	f.PassOn()
	s.Pass(scene.SessionTTL)
	ownership.Unbroken()
	s.Traffic.Seen(h1)
}

// TestOwnerExpiresInOutage has the owner's Consul agent fail for good. The address
// stays up until the hold deadline, and the successor waits for it.
func TestOwnerExpiresInOutage(t *testing.T) {
	t.Parallel()
	scene.Tries(t, ownerExpiresInOutage)
}

func ownerExpiresInOutage(t *testing.T) {
	s := scene.New(t)
	h1, h2 := s.Servers[0], s.Servers[1]
	f := s.Faults.Front(h1)
	p := s.StartOn(s.Faults.ViaFront(), h1)[0]
	s.StartStandby(h2, scene.Config{})
	f.Answer(http.StatusOK, "text/html", "<html><body>Please log in</body></html>")
	began := time.Now()
	s.Expires(p)
	kept := time.Since(began)
	s.Greater(kept, scene.HoldTime/2, "the owner must not let go as soon as Consul fails")
	t.Logf("it ended %v after Consul", kept)
	s.Holds(s.Addresses.NotOn(h1))
	s.Await(s.OwnedBy(h2))
	s.Traffic.Seen(h1, h2)
}

// TestConsulAgentDies kills the Consul agent of the owner's host for good. When Consul
// has declared the host failed, the successor still waits for the owner.
func TestConsulAgentDies(t *testing.T) { scene.Tries(t, consulAgentDies) }

func consulAgentDies(t *testing.T) {
	s := scene.New(t)
	p := s.StartAll(scene.Config{})[0]
	h1 := p.Host
	s.ConsulServer = s.Cluster.Servers[1]
	began := time.Now()
	s.Faults.KillConsul(h1)
	s.Expires(p)
	t.Logf("the address was gone %v after the agent", time.Since(began))
	s.Holds(s.Addresses.NotOn(h1))
	s.Traffic.Seen(h1, s.TakenOver(h1))
}

// TestQuorumLost takes Consul's quorum away. The owner lets go at its hold deadline;
// the standbys, which have lost their agents, contend again when Consul is back.
func TestQuorumLost(t *testing.T) { scene.Tries(t, quorumLost) }

func quorumLost(t *testing.T) {
	s := scene.New(t)
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	procs := s.StartOn(scene.Config{}, h1, h2, h3)
	began := time.Now()
	revive := s.Faults.KillConsul(h2, h3)
	s.Expires(procs[0])
	t.Logf("the address was gone %v after Consul's quorum", time.Since(began))
	s.Holds(s.Addresses.NotOn(h1))
	revive()
	s.Traffic.Seen(h1, s.TakenOver(h1))
	s.Running(procs[1:]...)
}

// TestConsulRestart restarts the Consul agents of the standbys, one by one. The
// owner keeps the address, and the standbys remain able to take it.
func TestConsulRestart(t *testing.T) {
	s := scene.New(t)
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	p := s.StartOn(scene.Config{}, h1, h2, h3)[0]
	ownership := s.Ownership(p)
	for _, h := range []*lab.Host{h2, h3} {
		s.Faults.KillConsul(h)()
	}
	ownership.Unbroken()
	s.Traffic.Seen(h1)
	s.Await(s.Store.MemberOn(h2))
	s.Await(s.Store.MemberOn(h3))
	s.Stop(p)
	s.Traffic.Seen(h1, s.TakenOver(h1))
}

// TestLeaderCrash kills the leader of a cluster with Consul's default timing,
// which then has no leader for 12 s and more. Nothing may move. The session is longer
// than that.
func TestLeaderCrash(t *testing.T) {
	t.Parallel()
	w := scene.OwnLab(t, lab.ClusterConfig{RaftMultiplier: consulDefault})
	s := scene.NewIn(t, w)
	hosts := s.ByRole("follower")
	owner := hosts[0]
	s.ConsulServer = w.Cluster.Of(owner)
	procs := s.StartOn(scene.Config{}, hosts...)
	ownership := s.Ownership(procs[0])

	s.NoError(leaderOffHost(s, owner).Kill())
	began := time.Now()
	s.Faults.LeaderBack()
	t.Logf("Consul had no leader for %v", time.Since(began))
	s.Pass(2 * scene.CheckTTL)
	ownership.Unbroken()
	s.Traffic.Seen(owner)
	s.Running(procs...)
}

// leaderOffHost returns Consul's leader. If leadership has moved to this host
// meanwhile, it is moved on.
func leaderOffHost(s *scene.Scene, h *lab.Host) (leader *lab.ConsulAgent) {
	s.T.Helper()
	s.Retry("finding a leader other than on "+h.Name, func() (err error) {
		leader, err = s.Cluster.Leader()
		if err == nil && leader.Host == h {
			_, err = leader.API.Operator().RaftLeaderTransfer("", nil)
			return errors.Join(err, errors.New("moving on"))
		}
		return err
	})
	return leader
}
