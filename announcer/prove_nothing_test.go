package announcer

import (
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// A station has the address all the time, but its answers go unheard for a while, or have another cause.
func TestProveNothing(t *testing.T) {
	pause := func(s *scene, from, to time.Duration, all ...*station) {
		for _, one := range all {
			one.die(from == 0)
			s.after(from, func() { one.die(true) })
			s.after(to, func() { one.die(false) })
		}
	}
	for name, begin := range map[string]func(t *testing.T, s *scene, c *ProofConfig){
		"an owner answers by its second MAC": func(t *testing.T, s *scene, c *ProofConfig) {
			s.third.set(vip, true)
			s.third.set(peerAddr, true)
			s.sock.connect(t, s.third, s.gateway)
			c.Owners = []Host{{Addr: peerAddr, MACs: []net.HardwareAddr{peerMAC, thirdMAC}}}
		},
		"the host pauses after its first answer": func(t *testing.T, s *scene, c *ProofConfig) {
			s.peer.set(vip, true)
			c.Owners = nil
			pause(s, 5*time.Millisecond, 100*time.Millisecond, s.peer)
		},
		"the switch stalls then, and there is no witness": func(t *testing.T, s *scene, c *ProofConfig) {
			s.peer.set(vip, true)
			c.Owners, c.Witnesses = nil, Witnesses{}
			pause(s, 5*time.Millisecond, 100*time.Millisecond, s.peer)
		},
		"the switch stalls then, and there is no timeout": func(t *testing.T, s *scene, c *ProofConfig) {
			s.peer.set(vip, true)
			c.Owners, c.Timeout = nil, 0
			pause(s, 5*time.Millisecond, 100*time.Millisecond, s.peer, s.gateway)
		},
		"an owner was silent long ago": func(t *testing.T, s *scene, c *ProofConfig) {
			s.peer.set(vip, true)
			s.third.set(vip, true)
			c.Owners = []Host{peerHost, thirdHost}
			pause(s, 0, 100*time.Millisecond, s.peer)
			s.after(2*time.Second, func() { s.third.set(vip, false) })
		},
		"a stranger was silent long ago": func(t *testing.T, s *scene, c *ProofConfig) {
			s.peer.set(vip, true)
			s.third.set(vip, true)
			c.Strangers = []net.HardwareAddr{thirdMAC}
			pause(s, 0, 25*time.Millisecond, s.third)
			s.after(2*time.Second, func() { s.peer.set(vip, false) })
		},
		"the first broadcast could not be sent": func(t *testing.T, s *scene, c *ProofConfig) {
			s.third.set(vip, true)
			s.sock.failWith(unix.ENETDOWN)
			s.after(5*time.Millisecond, func() { s.sock.failWith(nil) })
		},
		"many other stations answer as well": func(t *testing.T, s *scene, c *ProofConfig) {
			s.third.set(vip, true)
			s.third.delay = time.Millisecond
			all := []*station{s.gateway, s.third}
			for i := range maxSuspects {
				proxy := newStation(broadcast, vip)
				proxy.from = net.HardwareAddr{2, 1, 0, 0, 0, byte(i)}
				all = append(all, proxy)
			}
			s.sock.connect(t, all...)
			c.Owners = nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
				s, c := arrange(t, w, sock), peerConfig()
				c.Timeout = 5 * time.Second
				begin(t, s, &c)
				proof, err := w.Prove(t.Context(), c)
				time.Sleep(time.Second) // late answers
				require.ErrorAs(t, err, new(*InUseError), "%+v", proof)
			})
		})
	}
}

// Something on the way to the owner, which has all addresses, passes 200 frames a second.
func TestProvePoliced(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		s, all, c := arrange(t, w, sock), manyVIPs(20), peerConfig()
		tokens, last, answer := 20.0, time.Now(), sock.onSend
		sock.onSend = func(f sentFrame) {
			if f.to.String() == peerMAC.String() {
				tokens, last = min(20, tokens+200*time.Since(last).Seconds()), time.Now()
				if tokens < 1 {
					return
				}
				tokens--
			}
			answer(f)
		}
		c.Timeout = 5 * time.Second
		ended := make(chan error, len(all))
		for _, addr := range all {
			s.peer.set(addr, true)
			one := c
			one.Addr = addr
			go func() { _, err := w.Prove(t.Context(), one); ended <- err }()
		}
		wrong := 0
		for range all {
			if <-ended == nil {
				wrong++
			}
		}
		require.Zero(t, wrong)
	})
}
