package limits

import (
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// manyEvents overrun the socket by which an instance hears of the kernel's changes.
const manyEvents = 20000

// TestKernelEventsLost changes so many addresses of the owner's host while the owner stands still
// that the kernel drops events. The floating address is removed behind them: the owner finds out
// all the same. The events would also flood the instances of parallel tests.
func TestKernelEventsLost(t *testing.T) {
	s := scene.New(t)
	h1 := s.Servers[0]
	// The session and the address outlast the time for which the owner stands still, which is over a minute on a busy machine.
	c := scene.Config{Consul: "session_ttl = \"10m\"\ncheck_ttl = \"0s\"", VIP: `dead_man = "5m"`}
	owner := s.StartOn(c, h1, s.Servers[1])[0]
	s.Faults.Freeze(owner)
	began := time.Now()
	_, err := h1.Run(t.Context(), lab.Command{Args: []string{"ip", "-batch", "-"}, Stdin: strings.NewReader(churn())})
	s.NoError(err)
	s.NoError(h1.RemoveAddress("eth0", scene.PrefixOf(s.VIP)))
	s.Signal(owner, unix.SIGCONT)
	t.Logf("%d events in %v", manyEvents, time.Since(began))
	s.Await(scene.Mentions(owner, "rtnetlink events were lost"))
	s.Await(s.OwnedBy(h1))
	s.Running(owner)
	s.Traffic.Seen(h1)
}

// churn are the commands that cause manyEvents. They replace an address, because removing one changes routes and takes
// far longer, under a lock that all labs share.
func churn() string {
	return strings.Repeat("address replace 192.0.2.1/32 dev lo\n", manyEvents) + "address del 192.0.2.1/32 dev lo\n"
}
