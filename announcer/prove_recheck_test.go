package announcer

import (
	"errors"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRecheck(t *testing.T) {
	for name, tt := range map[string]struct {
		arrange func(s *scene, c *ProofConfig)
		took    time.Duration
		probes  int
		inUse   bool
	}{
		"as many probes, sooner": {func(*scene, *ProofConfig) {}, 2 * answerWindow, silentProbes, false},
		"no recheck":             {func(_ *scene, c *ProofConfig) { c.Recheck = false }, UnmeasuredSilence, silentProbes + 1, false},
		"no witness":             {func(_ *scene, c *ProofConfig) { c.Witnesses = Witnesses{} }, 4 * answerWindow, 2 * silentProbes, false},
		"a known owner": {func(s *scene, c *ProofConfig) {
			s.peer.die(true)
			c.Owners = []Host{peerHost}
		}, UnmeasuredSilence, 2, false},
		"the witness is silent": {func(s *scene, _ *ProofConfig) { s.gateway.die(true) }, time.Second + 4*answerWindow, 76, false},
		"it is back, but answers only the last probe": {func(s *scene, _ *ProofConfig) {
			s.after(answerWindow+5*minRound/2, func() { s.peer.set(vip, true) })
		}, time.Second, 0, true},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
				s, c := arrange(t, w, sock), peerConfig()
				require.NoError(t, w.Meet(t.Context(), source, gatewayAddr))
				c.Owners, c.Strangers, c.Recheck = []Host{{}}, []net.HardwareAddr{secondMAC}, true
				tt.arrange(s, &c)
				if tt.probes != silentProbes {
					c.Strangers = nil // whose broadcasts would count too
				}
				began := time.Now()
				_, err := w.Prove(t.Context(), c)
				require.Equal(t, tt.inUse, errors.As(err, new(*InUseError)), err)
				require.InDelta(t, tt.took, time.Since(began), float64(minRound))
				if !tt.inUse {
					require.InDelta(t, tt.probes, len(sock.sentTo(broadcast, vip)), 1)
				}
			})
		})
	}
}
