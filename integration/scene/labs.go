package scene

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// startLab starts a lab with this cluster. It must be closed.
func startLab(c lab.ClusterConfig) (*lab.Lab, error) {
	return lab.Start(context.Background(), lab.Config{Programs: programs, Cluster: c})
}

// sharedLabs are the labs that most tests share, one in each layout.
var sharedLabs = map[lab.World]*shared{
	lab.ServersOnHosts: newShared(lab.ServersOnHosts),
	lab.Clients:        newShared(lab.Clients),
}

// shared is a lab that is started when the first test needs it.
type shared struct {
	start func() (*lab.Lab, error)
	lab   *lab.Lab // nil until it is started
}

func newShared(w lab.World) *shared {
	s := new(shared)
	s.start = sync.OnceValues(func() (l *lab.Lab, err error) {
		s.lab, err = startLab(w.Cluster())
		return s.lab, err
	})
	return s
}

// closeShared closes the shared labs that were started.
func closeShared() (err error) {
	for _, s := range sharedLabs {
		if s.lab != nil {
			err = errors.Join(err, s.lab.Close())
		}
	}
	return err
}

// StartShared is [SharedLabOf] for something that outlasts a test.
func StartShared(w lab.World) (*lab.Lab, error) { return sharedLabs[w].start() }

// SharedLab returns the lab that most tests share.
func SharedLab(t *testing.T) *lab.Lab {
	t.Helper()
	return SharedLabOf(t, lab.ServersOnHosts)
}

// SharedLabOf returns the lab that the tests in a layout share.
func SharedLabOf(t *testing.T, w lab.World) *lab.Lab {
	t.Helper()
	l, err := StartShared(w)
	require.NoError(t, err)
	return l
}

// OwnLab starts a lab for one test alone.
func OwnLab(t *testing.T, c lab.ClusterConfig) *lab.Lab {
	t.Helper()
	l, err := startLab(c)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	return l
}
