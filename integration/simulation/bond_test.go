package simulation

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// switchBond makes the idle member of a host's bond the active one, with fail_over_mac=active.
func (s script) switchBond(h *host) {
	s.locked(func() {
		k := h.kernel
		k.mac, k.spareMAC = k.spareMAC, k.mac
		k.report(event{link: true})
		k.report(event{identity: true})
	})
}

// TestOwnersMACChangesDuringAnOutage has keys that cannot follow the change. The standbys must neither take the owner for
// dead, nor be slow when it dies.
func TestOwnersMACChangesDuringAnOutage(t *testing.T) {
	for name, kind := range map[string]suppression{"floods": floods, "drops": dropsProbes} {
		t.Run(name, func(t *testing.T) {
			inVariants(t, 3, func(t *testing.T, seed uint64) {
				s := newScript(t, seed, shippedFailover(), 3)
				s.behind(kind)
				for _, h := range s.hosts {
					h.kernel.spareMAC = h.kernel.mac
					h.kernel.spareMAC[3] = 1
				}
				s.perform(func() {
					s.consul.StopServers(30 * sec)
					time.Sleep(15*sec + time.Duration(seed)*300*ms)
					owner, moves, gap := s.owner(), s.watchMoves(), s.watchGap(s.addr)
					s.switchBond(owner)
					time.Sleep(10 * sec)
					assert.Zero(t, moves())
					assert.Zero(t, strings.Count(s.log.String(), "a host does not answer on the wire"), "verdicts on a living host")
					defer s.powerOff(owner)()
					time.Sleep(3 * sec)
					assert.Equal(t, 1, moves())
					assert.Less(t, gap(), tolerated+100*ms)
				})
			})
		})
	}
}
