package daemon

import (
	"errors"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func TestLacking(t *testing.T) {
	const admin, raw = uint64(1) << unix.CAP_NET_ADMIN, uint64(1) << unix.CAP_NET_RAW
	both := []Capability{NetAdmin, NetRaw}
	require.NoError(t, lacking(admin|raw, both))
	require.NoError(t, lacking(^uint64(0), both))
	require.NoError(t, lacking(raw, []Capability{NetRaw}))
	for name, test := range map[string]struct {
		effective     uint64
		named, spared []string
	}{
		"no NET_RAW":   {admin, []string{"CAP_NET_RAW (to send and hear ARP)"}, []string{"CAP_NET_ADMIN"}},
		"no NET_ADMIN": {^admin, []string{"CAP_NET_ADMIN (to bind addresses)"}, []string{"CAP_NET_RAW"}},
		"none":         {0, []string{"CAP_NET_ADMIN", "CAP_NET_RAW"}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			err := lacking(test.effective, both)
			require.ErrorIs(t, err, errMissingCapability)
			for _, capability := range test.named {
				assert.ErrorContains(t, err, capability)
			}
			for _, capability := range test.spared {
				assert.NotContains(t, err.Error(), capability)
			}
			for _, remedy := range []string{"cap_add", "AmbientCapabilities", "setcap", "root"} {
				assert.ErrorContains(t, err, remedy)
			}
			assert.NotContains(t, err.Error(), "\n")
		})
	}
}

// The kernel shows the same set in /proc.
func TestCheckCapabilities(t *testing.T) {
	// /proc/self shows the first thread, on which another test may have dropped capabilities for good.
	status, err := os.ReadFile("/proc/thread-self/status")
	require.NoError(t, err)
	shown := regexp.MustCompile(`(?m)^CapEff:\s*([0-9a-f]+)$`).FindSubmatch(status)
	require.NotNil(t, shown)
	effective, err := strconv.ParseUint(string(shown[1]), 16, 64)
	require.NoError(t, err)
	assert.Equal(t, lacking(effective, []Capability{NetAdmin, NetRaw}), CheckCapabilities(NetAdmin, NetRaw))
}

// An agent under systemd has a user of its own and these capabilities. Any user has them in a user
// namespace of his own, which says nothing.
func TestCapabilitiesOfProcesses(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root: it starts programs as another user")
	}
	const nobody = 65534
	user := &syscall.Credential{Uid: nobody, Gid: nobody}
	for name, test := range map[string]struct {
		as   syscall.SysProcAttr
		want bool
	}{
		"an agent":         {syscall.SysProcAttr{Credential: user, AmbientCaps: []uintptr{unix.CAP_NET_ADMIN}}, true},
		"a user":           {syscall.SysProcAttr{Credential: user}, false},
		"in its namespace": {syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUSER}, false},
	} {
		t.Run(name, func(t *testing.T) {
			cmd := exec.Command("sleep", "60")
			cmd.SysProcAttr = &test.as
			if err := cmd.Start(); errors.Is(err, unix.EPERM) {
				t.Skip("this container allows no such program")
			} else {
				require.NoError(t, err)
			}
			defer func() { _ = cmd.Wait() }()
			defer func() { _ = cmd.Process.Kill() }()
			require.Equal(t, test.want, processHas(cmd.Process.Pid, NetAdmin))
		})
	}
	require.False(t, processHas(0, NetAdmin), "a process of another container")
}
