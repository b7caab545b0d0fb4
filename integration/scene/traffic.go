package scene

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// Traffic judges what a scene's client, its observer and the switch have seen.
type Traffic struct{ s *Scene }

// Seen requires that the observer and the client saw exactly these hosts own the
// address, in this order.
func (tr Traffic) Seen(hosts ...*lab.Host) {
	tr.s.T.Helper()
	tr.InOrder("owners seen by the observer", hosts, func() []string { return lab.HostsOf(tr.s.Wire.Owned(tr.s.VIP)) })
	tr.InOrder("owners seen by the client", hosts, func() []string { return tr.s.Pinger.Report().Hosts() })
}

// Announced requires that exactly these hosts announced the address, in this order.
func (tr Traffic) Announced(hosts ...*lab.Host) {
	tr.s.T.Helper()
	tr.InOrder("hosts that announced it", hosts, func() []string { return lab.HostsOf(tr.s.Wire.Announced(tr.s.VIP)) })
}

// InOrder requires exactly these hosts. It waits for the last of them: the next
// question of the observer, or the next announcement, may still be due.
func (tr Traffic) InOrder(what string, hosts []*lab.Host, seen func() []string) {
	tr.s.T.Helper()
	tr.s.Await(Expect(fmt.Sprintf("%d %s", len(hosts), what), func() error {
		if now := seen(); len(now) < len(hosts) {
			return fmt.Errorf("%v", now)
		}
		return nil
	}))
	tr.s.Equal(Names(hosts), seen(), what)
}

// AllAnnounced is met when the observer heard every address announced and asked
// for it.
func (tr Traffic) AllAnnounced() Condition {
	return Expect("every address announced and answered for", func() error {
		for _, vip := range tr.s.VIPs {
			if len(tr.s.Wire.Announced(vip)) == 0 || len(tr.s.Wire.Owned(vip)) == 0 {
				return fmt.Errorf("nothing of %s", vip)
			}
		}
		return nil
	})
}

// Burst is how many frames announce an address after it was bound: a request and
// a reply at 0, 0.2, 1.1, 2.2 and 4.4 s.
const Burst = 10

// Frames counts the frames that announced an address.
func (tr Traffic) Frames(vip netip.Addr) (n int) {
	for _, r := range tr.s.Wire.Announced(vip) {
		n += r.Answers
	}
	return n
}

// BurstOver is met when the announcements after binding are over. The periodic
// ones must be far away.
func (tr Traffic) BurstOver(vip netip.Addr) Condition {
	return Expect(fmt.Sprintf("%d frames that announce %s", Burst, vip), func() error {
		if n := tr.Frames(vip); n < Burst {
			return fmt.Errorf("%d", n)
		}
		return nil
	})
}

// LongestGap is how long the client may be without an answer while the address stays
// or is handed over. An owner that is killed leaves a longer gap or nearly so.
const LongestGap = 3 * time.Second

// NoLongGap requires that the client was never without an answer for LongestGap while the machine ran.
func (tr Traffic) NoLongGap() {
	tr.s.T.Helper()
	tr.GapsBelow(LongestGap)
}

// GapsBelow requires that the client was never without an answer for so long while the machine ran.
func (tr Traffic) GapsBelow(limit time.Duration) {
	tr.s.T.Helper()
	for _, gap := range tr.s.Pinger.Report().Gaps {
		tr.s.Less(Ran(gap.From, gap.To), limit, "time without an answer, of %v in all", gap.Length())
	}
}

// Meter counts the frames of the hosts and of the gateway until the end of the test.
func (tr Traffic) Meter() *lab.Meter {
	tr.s.T.Helper()
	m, err := tr.s.NewMeter(0, append(slices.Clone(tr.s.Servers), tr.s.Gateway)...)
	tr.s.NoError(err)
	tr.s.T.Cleanup(m.Stop)
	return m
}

// QuietWhile requires that no port exceeds a limit during an event and the announcements that follow it.
func (tr Traffic) QuietWhile(m *lab.Meter, what string, limit int, event func()) {
	tr.s.T.Helper()
	m.Reset()
	event()
	tr.s.Pass(time.Second)
	for _, kind := range []lab.FrameKind{lab.ARPFrames, lab.NDFrames} {
		peak, frames := m.Busiest(kind)
		tr.s.T.Logf("%s: at most %d %s frames a second", what, peak, kind)
		tr.s.LessOrEqual(peak, limit, "%s frames a second, %s: %s", kind, what, frames)
	}
}
