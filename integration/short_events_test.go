package integration

import (
	"fmt"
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
// all the same.
func TestKernelEventsLost(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	h1 := s.Servers[0]
	// On a busy machine, the owner stands still for half a minute and more.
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

// churn are the commands that add and remove an address again and again.
func churn() string {
	var b strings.Builder
	for range manyEvents / 2 {
		fmt.Fprintln(&b, "address add 192.0.2.1/32 dev lo")
		fmt.Fprintln(&b, "address del 192.0.2.1/32 dev lo")
	}
	return b.String()
}
