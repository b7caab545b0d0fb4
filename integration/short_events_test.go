package integration

import (
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// manyEvents overrun the socket by which an instance hears of the kernel's changes.
const manyEvents = 20000

// TestKernelEventsLost changes so many addresses of the owner's host while the owner stands still
// that the kernel drops events. The floating address is removed behind them: the owner finds out
// all the same. The events would also flood the instances of parallel tests.
func TestKernelEventsLost(t *testing.T) {
	s := newScene(t)
	h1 := s.Servers[0]
	// The session and the address outlast the time for which the owner stands still.
	c := config{sessionTTL: 2 * time.Minute, deadMan: 70 * time.Second, consul: "  check_ttl = \"1m\""}
	owner := s.startOn(c, h1, s.Servers[1])[0]
	s.freeze(owner)
	began := time.Now()
	_, err := h1.Run(t.Context(), lab.Command{Args: []string{"ip", "-batch", "-"}, Stdin: strings.NewReader(churn())})
	s.NoError(err)
	s.NoError(h1.RemoveAddress("eth0", prefixOf(s.vip)))
	s.signal(owner, unix.SIGCONT)
	t.Logf("%d events in %v", manyEvents, time.Since(began))
	s.await(mentions(owner, "rtnetlink events were lost"))
	s.await(s.ownedBy(h1))
	s.running(owner)
	s.seen(h1)
}

// churn are the commands that cause manyEvents. They replace an address, because removing one changes routes and takes
// far longer, under a lock that all labs share.
func churn() string {
	return strings.Repeat("address replace 192.0.2.1/32 dev lo\n", manyEvents) + "address del 192.0.2.1/32 dev lo\n"
}
