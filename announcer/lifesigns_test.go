package announcer

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

type busyPort struct{}

func (busyPort) Take() int    { return busyPackets }
func (busyPort) Close() error { return nil }

func TestShowLifeSkipsIncompleteCheckers(t *testing.T) {
	inPingScene(t, func(t *testing.T, s pingScene) {
		s.wire.unicasts = func() (Counter, error) { return busyPort{}, nil }
		s.wire.receiver.requests.add(peerMAC, time.Now())
		var checked Checked
		for _, h := range []Host{{Addr: thirdAddr}, {Addr: thirdAddr, MACs: []net.HardwareAddr{{2}}}, {MACs: thirdHost.MACs}, peerHost} {
			checked.By = append(checked.By, Checker{Host: h, Source: source, Overdue: signPause})
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		s.wire.ShowLife(ctx, func() Checked { return checked })
		require.Positive(t, s.pings.count(peerAddr))
		require.Zero(t, s.pings.count(thirdAddr))
	})
}
