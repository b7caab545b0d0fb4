package vip

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/internal/testkit/source"
	"github.com/consul-vip/consul-vip/lease"
)

// TestEndOfAHold is the table of what ends the process.
func TestEndOfAHold(t *testing.T) {
	lost := func(kind lease.EndKind, err error) lease.End { return lease.End{Kind: kind, Reason: err} }
	stepped := func(how how, err error) (lease.End, outcome) {
		return lease.End{Kind: lease.SteppedDown, Reason: err}, outcome{how: how, err: err}
	}
	tests := map[string]struct {
		end    lease.End
		own    outcome
		onLoss config.OnLoss
		want   error
	}{
		"lock lost, exit":          {lost(lease.LockLost, lease.ErrLockLost), outcome{how: holdEnded}, config.LossExit, lease.ErrLockLost},
		"lock lost, contend":       {lost(lease.LockLost, lease.ErrLockLost), outcome{how: holdEnded}, config.LossContend, nil},
		"session lost, contend":    {lost(lease.SessionLost, lease.ErrSessionLost), outcome{how: holdEnded}, config.LossContend, lease.ErrSessionLost},
		"transferred":              {lost(lease.Transferred, errTest), outcome{how: holdEnded}, config.LossExit, nil},
		"released":                 {lost(lease.Released, errTest), outcome{how: holdEnded}, config.LossExit, nil},
		"conflict with a transfer": {lost(lease.Transferred, errTest), outcome{how: conflict, err: ErrConflict}, config.LossExit, nil},
	}
	for name, own := range map[string]struct {
		how    how
		onLoss config.OnLoss
		exits  bool
	}{
		"link down":             {linkDown, config.LossExit, false},
		"no frame can be sent":  {unable, config.LossExit, false},
		"foreign address":       {foreign, config.LossExit, false},
		"address lost, exit":    {addressLost, config.LossExit, true},
		"address lost, contend": {addressLost, config.LossContend, false},
		"conflict, contend":     {conflict, config.LossContend, true},
		"contested":             {contested, config.LossExit, false},
		"the kernel refuses":    {failed, config.LossContend, true},
	} {
		test := tests[name]
		test.onLoss = own.onLoss
		test.end, test.own = stepped(own.how, errTest)
		if own.exits {
			test.want = errTest
		}
		tests[name] = test
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			f := newFakeVIP(func(c *config.VIP) { c.OnLoss = test.onLoss })
			require.Equal(t, test.want, f.vip.exit(test.end, test.own))
		})
	}
}

func TestRunContendsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		f.contender.ends = make(chan lease.End, 3)
		ctx, cancel := context.WithCancel(context.Background())
		result := make(chan error, 1)
		go func() { result <- f.vip.Run(ctx) }()
		f.contender.ends <- lease.End{Kind: lease.Released, Reason: errTest}
		synctest.Wait()
		assert.Equal(t, 2, f.contender.holds)
		cancel()
		require.NoError(t, <-result)
	})
}

func TestOnLossAsCurrentlyConfigured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		f.contender.ends = make(chan lease.End, 3)
		result := make(chan error, 1)
		go func() { result <- f.vip.Run(context.Background()) }()
		f.reconfigure(func(c *config.VIP) { c.OnLoss = config.LossContend })
		f.contender.ends <- lease.End{Kind: lease.LockLost, Reason: lease.ErrLockLost}
		synctest.Wait()
		assert.Empty(t, result)
		f.reconfigure(func(c *config.VIP) { c.OnLoss = config.LossExit })
		f.contender.ends <- lease.End{Kind: lease.LockLost, Reason: lease.ErrLockLost}
		require.ErrorIs(t, <-result, lease.ErrLockLost)
	})
}

// The unbind precedes the release of the lock because contend calls Release after serve has returned. "Why there is one owner" in
// docs/internals/protocol.md rests on this.
func TestOnlyTheLoopReleasesTheLock(t *testing.T) {
	uses := slices.DeleteFunc(source.Uses(t, "serve", "Release"), func(use string) bool {
		return strings.HasSuffix(use, ": serve") && use != "contend: serve" // other types have a method serve too
	})
	assert.Equal(t, []string{"contend: serve", "contend: Release"}, uses)
}

// A host that hears nobody keeps its own addresses, but is behind the others as soon as an operator has
// moved one away.
func TestDeadEndAfterAHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		f.contender.ends = make(chan lease.End)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _ = f.vip.Run(ctx) }()
		f.vip.succession.Store(&succession{lock: f}) // as serve begins
		f.vip.Link().SetHearing(link.Hearing{DeadEnd: true, Unfit: true})
		f.vip.Update() // as onHearing does
		require.NoError(t, f.contender.last().Unfit, "an owner stays")
		f.vip.succession.Store(nil) // as serve ends
		f.contender.ends <- lease.End{Kind: lease.Transferred, Reason: errTest}
		synctest.Wait()
		assert.ErrorIs(t, f.contender.last().Unfit, link.ErrDeadEnd)
		cancel()
		synctest.Wait()
	})
}
