package services

import (
	"context"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
	"github.com/consul-vip/consul-vip/internal/testkit/needs"
)

// ntpdConfig names no time source, and leaves the clock alone. It answers the test's repeated requests.
const ntpdConfig = "disable ntp\ndisable kernel\nunrestrict default limited\n"

// TestNTPD moves addresses to a host on which ntpd runs: first one, and then another beside it. ntpd opens a socket for each
// address, and looks for new ones only while the kernel reports no refresh of any.
func TestNTPD(t *testing.T) {
	t.Parallel()
	const within = 8 * time.Second
	ntpd := findNTPD(t)
	scene.Tries(t, func(t *testing.T) {
		s := scene.NewDual(t, scene.OwnLab(t, lab.ClusterConfig{Hosts: 2, ClientAgents: true, ConsulNetwork: true}))
		h1, h2 := s.Servers[0], s.Servers[1]
		s.Start(h1, scene.Config{})
		s.Await(s.Addresses.AllOn(h1, s.VIPs...))
		s.StartStandby(h2, scene.Config{})
		file, err := h2.WriteFile("ntp.conf", []byte(ntpdConfig))
		s.NoError(err)
		// All namespaces share the machine's clock, so ntpd must not have the capability to set it.
		s.Launch(h2, "ntpd", lab.Command{Args: scene.Setpriv([]string{"--bounding-set=-sys_time", "--inh-caps=-sys_time"}, ntpd, "-n", "-c", file)})
		s.Await(tellsTheTime(s, h2.Addr))

		for _, vip := range s.VIPs {
			began := time.Now()
			s.Zero(s.CLI.Run(h1, "move", "-to="+h2.Name, vip.String()).Code)
			s.Await(s.Addresses.AllOn(h2, vip))
			s.AwaitWithin(within-time.Since(began), tellsTheTime(s, vip))
			t.Logf("ntpd answered at %s after %s", vip, time.Since(began))
			s.Pass(within - time.Since(began)) // until the refreshes come every second again
		}
	})
}

// findNTPD prefers the program that integration/deps.sh has unpacked.
func findNTPD(t *testing.T) string {
	cache, err := os.UserCacheDir()
	require.NoError(t, err)
	unpacked := filepath.Join(cache, "consul-vip", "ntpsec", "usr", "sbin", "ntpd")
	if _, err := os.Stat(unpacked); err == nil {
		return unpacked
	}
	return needs.Program(t, "ntpd")
}

// tellsTheTime is met when the client gets an answer to an NTP request.
func tellsTheTime(s *scene.Scene, addr netip.Addr) scene.Condition {
	const patience = 200 * time.Millisecond
	return scene.Expect("ntpd to answer at "+addr.String(), func() error {
		ctx, cancel := context.WithTimeout(s.T.Context(), patience)
		defer cancel()
		conn, err := s.Client.Dial(ctx, "udp", netip.AddrPortFrom(addr, 123).String())
		if err != nil {
			return err
		}
		defer conn.Close()
		packet := [48]byte{4<<3 | 3} // version 4, from a client: RFC 5905, section 7.3
		if _, err := conn.Write(packet[:]); err != nil {
			return err
		}
		if err := conn.SetReadDeadline(time.Now().Add(patience)); err != nil {
			return err
		}
		_, err = conn.Read(packet[:])
		return err
	})
}
