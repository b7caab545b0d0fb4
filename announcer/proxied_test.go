package announcer

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestASwitchAnswersForAFormerStranger(t *testing.T) {
	for _, owners := range [][]Host{nil, {{}}, {peerHost}} {
		inPingScene(t, func(t *testing.T, s pingScene) {
			s.third.proxied = true
			s.third.set(vip, true)
			c := ProofConfig{Addr: vip, Source: source, Owners: owners, Strangers: []net.HardwareAddr{thirdMAC}, Timeout: time.Minute}
			began := time.Now()
			_, err := s.wire.Prove(t.Context(), c)
			require.ErrorAs(t, err, new(*InUseError))
			require.Less(t, time.Since(began), time.Second, "a stranger is not awaited as an owner is")

			s.third.die(true)
			_, err = s.wire.Prove(t.Context(), c)
			require.NoError(t, err)
		})
	}
}

func TestASwitchAnswersForADeadGateway(t *testing.T) {
	inPingScene(t, func(t *testing.T, s pingScene) {
		c := ProofConfig{Addr: vip, Source: source, Owners: []Host{peerHost}, Witnesses: Witnesses{Gateway: gatewayHost}, Timeout: time.Minute}
		prove := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), awayBefore/2)
			defer cancel()
			_, err := s.wire.Prove(ctx, c)
			return err
		}
		require.True(t, s.wire.Witnessed(t.Context(), source, c.Witnesses))
		s.gateway.proxied = true
		s.gateway.die(true)
		s.peer.die(true)
		died := time.Now()
		require.ErrorIs(t, prove(), context.DeadlineExceeded)
		require.False(t, s.wire.HeardSince(gatewayMAC, died))

		s.gateway.set(gatewayAddr, false)
		s.third.set(gatewayAddr, true)
		require.NoError(t, prove(), "another router has taken the gateway's address")
	})
}
