package limits

import (
	"fmt"
	"io"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

const (
	// fewDescriptors is how many files, sockets and the like an instance may open.
	fewDescriptors = 64
	// manyClients are more than that.
	manyClients = 3 * fewDescriptors
)

// TestNoDescriptorsLeft has pages of clients take all the connections that the owner grants,
// and then cuts its connections to Consul. It has kept what it needs to connect again.
func TestNoDescriptorsLeft(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	h1, h2 := s.Servers[0], s.Servers[1]
	front := s.Faults.Front(h1)
	file := s.Configure(h1, s.HTTP.Listening()+s.HCL(s.Faults.ViaFront()))
	limited := fmt.Sprintf(`ulimit -n %d; exec "$@"`, fewDescriptors)
	owner := s.StartAs(h1, lab.Command{Args: []string{"sh", "-c", limited, "sh", s.ConsulVIP, "agent", "-config=" + file}})
	s.Await(scene.InState(owner, "active"))
	s.StartStandby(h2, scene.Config{})
	ownership := s.Ownership(owner)
	for range manyClients {
		conn, err := h1.Dial(t.Context(), "tcp", s.HTTP.Address())
		s.NoError(err)
		defer conn.Close()
		_, _ = io.WriteString(conn, "GET /events HTTP/1.1\r\nHost: h1\r\n\r\n") // it may have been refused
	}
	const cuts = 3 // in a time that outlasts the hold deadline
	for range cuts {
		s.NoError(front.Close())
		front = s.Faults.Front(h1)
		s.Pass((scene.HoldTime + scene.Slack) / cuts)
	}
	ownership.Unbroken()
	s.Stop(owner)
	s.Await(s.OwnedBy(h2))
}
