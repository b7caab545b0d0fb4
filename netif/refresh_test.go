package netif

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// Addresses that are refreshed at the same moment go to the kernel together. Here one of them
// is refreshed twice, one is missing and one has been unbound.
func TestRefreshTogether(t *testing.T) {
	newNetns(t)
	eth0 := newVeth(t, "eth0", "peer0")
	h := newHost(t)
	var all []*Address
	for i := range 2 * batchSize {
		a, err := h.Bind(eth0, prefix(fmt.Sprintf("10.77.1.%d/32", i+1)), 10*time.Second)
		require.NoError(t, err)
		all = append(all, a)
	}
	missing, unbound := all[3], all[4]
	operatorRemoves(t, "eth0", missing.prefix.String())
	require.NoError(t, unbound.Unbind())

	start := time.Now()
	var refreshes errgroup.Group
	for _, a := range append(all, all[0]) {
		refreshes.Go(func() error {
			restored, err := a.Refresh(time.Minute)
			if restored != (a == missing) || errors.Is(err, ErrUnbound) != (a == unbound) {
				return fmt.Errorf("%s: restored %t, error %w", a.prefix, restored, err)
			}
			return nil
		})
	}
	require.NoError(t, refreshes.Wait())
	for _, a := range all {
		if a == unbound {
			require.Empty(t, bound(t, "eth0", a.prefix))
			continue
		}
		requireLifetime(t, "eth0", a.prefix, 60, start)
	}
}

// The same for addresses that must not be added. They share the kernel's list too.
func TestExtendTogether(t *testing.T) {
	newNetns(t)
	eth0 := newVeth(t, "eth0", "peer0")
	h := newHost(t)
	var all []*refresh
	for i := range batchSize {
		a, err := h.Bind(eth0, prefix(fmt.Sprintf("10.77.1.%d/32", i+1)), 10*time.Second)
		require.NoError(t, err)
		all = append(all, &refresh{address: a, seconds: 60})
	}
	missing, unbound := all[3], all[4]
	operatorRemoves(t, "eth0", missing.address.prefix.String())
	require.NoError(t, unbound.address.Unbind())

	start, lists := time.Now(), h.requests[unix.NETLINK_ROUTE].Seq
	extendAll(all)
	require.Equal(t, lists+1, h.requests[unix.NETLINK_ROUTE].Seq)
	for _, r := range all {
		require.Equal(t, r == missing, r.missing, r.address.prefix)
		require.Equal(t, r == unbound, errors.Is(r.err, ErrUnbound), r.address.prefix)
		if r == missing || r == unbound {
			require.Empty(t, bound(t, "eth0", r.address.prefix))
			continue
		}
		requireLifetime(t, "eth0", r.address.prefix, 60, start)
	}
}
