package vip

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/lease"
	"github.com/consul-vip/consul-vip/lease/kv"
	"github.com/consul-vip/consul-vip/netif"
)

func TestHooksOfAHold(t *testing.T) {
	conflicting := func(c *config.VIP) { c.OnConflict = config.ConflictExit }
	for name, test := range map[string]struct {
		succession succession
		end        func(f *fakeVIP, stop stopper)
		want       []string
	}{
		"stopped": {free, func(_ *fakeVIP, stop stopper) { stop(stopped) },
			[]string{"acquired 10.77.0.100 eth0: address bound", "released 10.77.0.100 eth0: " + stopped.Reason.Error()}},
		"transferred": {free, func(_ *fakeVIP, stop stopper) { stop(lease.End{Kind: lease.Transferred, Reason: errTest}) },
			[]string{"acquired 10.77.0.100 eth0: address bound", "released 10.77.0.100 eth0: ended by a test"}},
		"lock lost": {free, func(_ *fakeVIP, stop stopper) { stop(lease.End{Kind: lease.LockLost, Reason: lease.ErrLockLost}) },
			[]string{"acquired 10.77.0.100 eth0: address bound", "lost 10.77.0.100 eth0: lock lost"}},
		"session lost": {free, func(_ *fakeVIP, stop stopper) { stop(lease.End{Kind: lease.SessionLost, Reason: lease.ErrSessionLost}) },
			[]string{"acquired 10.77.0.100 eth0: address bound", "lost 10.77.0.100 eth0: session lost"}},
		"link down": {free, func(f *fakeVIP, _ stopper) {
			f.vip.Link().Update(netif.LinkChanged{Index: 7})
			time.Sleep(link.CarrierDebounce)
			f.vip.Link().Debounce()
		}, []string{"acquired 10.77.0.100 eth0: address bound", "lost 10.77.0.100 eth0: the link is down"}},
		"conflict": {free, func(f *fakeVIP, _ stopper) { f.claim(strangerMAC) },
			[]string{"acquired 10.77.0.100 eth0: address bound", "conflict 10.77.0.100 eth0: address conflict: 02:00:00:00:00:09 claims 10.77.0.100"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeVIP(conflicting)
				f.serve(t, test.succession, func(stop stopper) { test.end(f, stop) })
				assert.Equal(t, test.want, f.hooks.Texts())
			})
		})
	}
}

func TestHooksOfAnAddressThatIsBoundAgain(t *testing.T) {
	const (
		byOther = "rebound 10.77.0.100 eth0: another program removed the address"
		hadLeft = "rebound 10.77.0.100 eth0: the address had left the kernel"
	)
	wait := func() {
		synctest.Sleep(3 * time.Second)
	}
	for name, test := range map[string]struct {
		happens func(t *testing.T, f *fakeVIP)
		want    []string
	}{
		"nothing happens": {func(*testing.T, *fakeVIP) {}, nil},
		"it is removed":   {func(_ *testing.T, f *fakeVIP) { f.remove() }, []string{byOther}},
		"twice in one reconfiguration": {func(_ *testing.T, f *fakeVIP) {
			f.remove()
			synctest.Wait()
			f.remove()
		}, []string{byOther, byOther}},
		"it goes with another address of its subnet": {func(_ *testing.T, f *fakeVIP) {
			f.removedByUs.Store(true)
			f.remove()
		}, []string{hadLeft}},
		"it outlasts a pause": {func(_ *testing.T, f *fakeVIP) {
			f.pause(2 * time.Second)
			wait()
			f.confirm()
		}, nil},
		"it expires in a pause": {func(t *testing.T, f *fakeVIP) {
			f.pause(6 * time.Second)
			wait()
			assert.Empty(t, f.hooks.Take(), "while it is unbound")
			f.confirm()
		}, []string{hadLeft}},
		"it expires while the kernel is slow": {func(_ *testing.T, f *fakeVIP) {
			f.mu.Lock()
			f.onRefresh = sync.OnceFunc(func() { time.Sleep(7 * time.Second) })
			f.mu.Unlock()
			time.Sleep(10 * time.Second)
		}, []string{hadLeft}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeVIP(nil)
				f.serve(t, free, func(stop stopper) {
					wait()
					require.Len(t, f.hooks.Take(), 1, "acquired")
					test.happens(t, f)
					wait()
					assert.Equal(t, test.want, f.hooks.Texts())
					stop(stopped)
				})
			})
		})
	}
}

// An address that was never bound here was never acquired.
func TestNoHooksBeforeTheAddressIsBound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		f.foreignErr = &netif.ForeignError{Addr: f.vip.Config().Addr(), Interface: "lo"}
		f.serve(t, free, endsByItself)
		assert.Empty(t, f.hooks.Take())
	})
}

// An address with bind = false is served by hooks, which must succeed.
func TestUnboundHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(context.Background())
		f := newFakeVIP(nil)
		v := New(config.VIP{Prefix: netip.MustParsePrefix("10.0.0.1/32"), Unbound: true}, link.New(&net.Interface{}, nil), nil, f.vip.env)
		f.end = lease.End{Kind: lease.SessionLost, Reason: lease.ErrSessionLost}
		ended := make(chan outcome, 1)
		go func() { ended <- v.serveUnbound(ctx, &succession{lock: f}) }()
		synctest.Wait()
		assert.Equal(t, []string{"bound"}, f.recorded(), "it can be transferred at once")
		events := f.hooks.Take()
		require.Len(t, events, 1)
		assert.Equal(t, config.HookAcquired, events[0].Kind)
		assert.Empty(t, events[0].Interface)
		assert.Equal(t, "h1", events[0].Node)
		assert.True(t, events[0].Insist)
		for _, failing := range []error{errors.New("hook attach: status 429"), nil, errors.New("hook attach: status 500")} {
			events[0].Report(failing)
			assert.Equal(t, failing, f.contender.last().Failing)
		}
		cancel()
		assert.Equal(t, outcome{how: holdEnded}, <-ended)
		assert.NoError(t, f.contender.last().Failing)
		assert.Equal(t, []string{"lost 10.0.0.1 : session lost"}, f.hooks.Texts())
	})
}

// The history reports a rival as the remaining owner. So only another member's agent counts as a rival, and only for the
// contested address.
func TestRival(t *testing.T) {
	f := newFakeVIP(func(c *config.VIP) { c.OnOutage = config.OutageKeep })
	withMembers(f)
	own := &ConflictError{Addr: f.vip.Config().Addr(), MAC: memberMAC}
	m := f.keys.Members["h3"]
	m.VIPs = map[string]kv.Rank{own.Addr.String(): {Priority: 100}}
	f.keys.Members["h3"] = m
	assert.Equal(t, "h3", f.vip.events.rival(own))
	m.VIPs[own.Addr.Next().String()] = kv.Rank{Priority: 100}
	assert.Empty(t, f.vip.events.rival(&ConflictError{Addr: own.Addr.Next(), MAC: memberMAC}), "the process exits because of another address")
	delete(m.VIPs, own.Addr.String())
	assert.Empty(t, f.vip.events.rival(own), "another program has bound it there")
}

func TestAnOwnerThatHasReleasedIsNotSilent(t *testing.T) {
	f := freed{silent: []announcer.Host{{}}}
	assert.True(t, f.previousSilent(&succession{}))
	f.gone = time.Now()
	assert.False(t, f.previousSilent(&succession{}))
}

// A logger from an earlier state shows the current state.
func TestLoggerShowsTheCurrentState(t *testing.T) {
	for format, want := range map[string]string{
		"text": "[INFO]  state changed: state=standby vip=10.77.0.100 from=\"\" reason=started\n" +
			"[INFO]  early: state=standby vip=10.77.0.100\n" +
			"[INFO]  state changed: state=acquired vip=10.77.0.100 from=standby reason=\"lock acquired\" lasted=2s record=held\n" +
			"[INFO]  early: state=acquired vip=10.77.0.100\n",
		"JSON": `{"@level":"info","@message":"state changed","from":"","reason":"started","state":"standby","vip":"10.77.0.100"}` + "\n" +
			`{"@level":"info","@message":"early","state":"standby","vip":"10.77.0.100"}` + "\n" +
			`{"@level":"info","@message":"state changed","from":"standby","lasted":"2s","reason":"lock acquired","record":"held","state":"acquired","vip":"10.77.0.100"}` + "\n" +
			`{"@level":"info","@message":"early","state":"acquired","vip":"10.77.0.100"}` + "\n",
	} {
		synctest.Test(t, func(t *testing.T) {
			var out bytes.Buffer
			f := newFakeVIP(nil)
			log := hclog.New(&hclog.LoggerOptions{Output: &out, JSONFormat: format == "JSON", DisableTime: true})
			env := f.vip.env
			env.log = log
			v := New(*f.vip.Config(), f.vip.Link(), nil, env)
			early := v.log
			v.state.enter(stateStandby, "started")
			early.Info("early")
			time.Sleep(2 * time.Second)
			v.state.enter(stateAcquired, "lock acquired", "record", "held")
			early.Info("early")
			require.Equal(t, want, out.String(), format)
		})
	}
}
