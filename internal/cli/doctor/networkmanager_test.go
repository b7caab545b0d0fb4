package doctor

import (
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
)

const profile = "90b43819-b615-4197-afc4-c52cde7619ae"

func TestNetworkManager(t *testing.T) {
	withoutIPv6 := func(vip string) func(*Facts) {
		return func(f *Facts) {
			f.serve(vip)
			f.Links[0].Profile, f.Sysctls["net.ipv6.conf.eth0.disable_ipv6"] = profile, 1
		}
	}
	expect(t, "networkmanager", map[string]situation{
		"manages":          {func(f *Facts) { f.Links[0].Profile = profile }, OK, "binds them again"},
		"IPv6 is disabled": {withoutIPv6(vip6 + "/128"), Problem, "nmcli connection modify " + profile + " ipv6.method link-local"},
		"and not needed":   {withoutIPv6(vip4 + "/32"), OK, ""},
	})
	assert.Empty(t, networkManager(healthy()))
}

func TestReadNetworkManager(t *testing.T) {
	root := fstest.MapFS{
		"run/NetworkManager/devices/2": {Data: []byte("[device]\nmanaged=true\nconnection-uuid=" + profile + "\nnm-owned=false\n")},
		"run/NetworkManager/devices/3": {Data: []byte("[device]\nmanaged=false\nconnection-uuid=" + profile + "\n")},
		"run/NetworkManager/devices/4": {Data: []byte("[device]\nmanaged=true\n")},
	}
	for ifindex, want := range map[int]string{1: "", 2: profile, 3: "", 4: ""} {
		assert.Equal(t, want, readNetworkManager(root, ifindex), "interface %d", ifindex)
	}
}
