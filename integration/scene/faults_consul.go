package scene

import (
	"fmt"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// DestroySession destroys the session that holds the lock.
func (fl Faults) DestroySession() {
	fl.s.T.Helper()
	session := fl.s.Store.Session()
	fl.s.Retry("destroying the session", func() error {
		_, err := fl.s.ConsulServer.API.Session().Destroy(session, nil)
		return err
	})
}

// KillConsul kills the Consul agents of some hosts, until revive or the end of the
// test.
func (fl Faults) KillConsul(hosts ...*lab.Host) (revive func()) {
	fl.s.T.Helper()
	dead := true
	revive = func() {
		if !dead {
			return
		}
		dead = false
		for _, h := range hosts {
			fl.s.NoError(fl.s.Cluster.Of(h).Start())
		}
		fl.s.ConsulReady()
	}
	for _, h := range hosts {
		fl.s.NoError(fl.s.Cluster.Of(h).Kill())
	}
	fl.s.T.Cleanup(revive)
	return revive
}

// FreezeConsul freezes the Consul agent of a host until the end of the test.
func (fl Faults) FreezeConsul(h *lab.Host) {
	fl.s.T.Helper()
	agent := fl.s.Cluster.Of(h)
	fl.s.NoError(agent.Freeze(fl.s.T.Context()))
	fl.s.T.Cleanup(func() {
		fl.s.NoError(agent.Thaw())
		fl.s.ConsulReady()
	})
}

// KillLeader kills Consul's leader until the end of the test, and returns the host that it
// was on.
func (fl Faults) KillLeader() *lab.Host {
	fl.s.T.Helper()
	var leader *lab.ConsulAgent
	fl.s.Retry("asking for the leader", func() (err error) {
		leader, err = fl.s.Cluster.Leader()
		return err
	})
	fl.KillConsul(leader.Host)
	return leader.Host
}

// LeaderBack waits until Consul has a leader again, with its default timing.
func (fl Faults) LeaderBack() {
	fl.s.T.Helper()
	fl.s.AwaitWithin(time.Minute, Expect("Consul to have a leader again", func() error {
		_, err := fl.s.ConsulServer.API.KV().Put(&api.KVPair{Key: "leader-is-back"}, nil)
		return err
	}))
}

// Front starts a front between the instance of a host and its Consul agent. A process that
// another test is starting may keep the port of the last front for a moment.
func (fl Faults) Front(h *lab.Host) (f *lab.Front) {
	fl.s.T.Helper()
	fl.s.Retry("starting a front", func() (err error) {
		f, err = h.NewFront(fl.s.frontPort)
		return err
	})
	fl.s.T.Cleanup(func() { fl.s.NoError(f.Close()) })
	return f
}

// ViaFront is the configuration of an instance that asks Consul through the front.
func (fl Faults) ViaFront() Config {
	return Config{Consul: fmt.Sprintf("  address = \"127.0.0.1:%d\"", fl.s.frontPort)}
}
