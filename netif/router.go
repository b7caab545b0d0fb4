package netif

import (
	"bytes"
	"os"
	"path/filepath"
)

// Router reports whether this host forwards IPv6 packets that it receives on the interface
// name, in the network namespace of the calling thread (ip-sysctl, forwarding). If the sysctl
// cannot be read, such as for lack of descriptors, it repeats its last result, or returns false.
func (h *Host) Router(name string) bool {
	value, err := os.ReadFile(filepath.Join("/proc/sys/net/ipv6/conf", name, "forwarding"))
	if err != nil {
		_, router := h.routers.Load(name)
		return router
	}
	if bytes.HasPrefix(value, []byte("0")) {
		h.routers.Delete(name)
		return false
	}
	h.routers.Store(name, nil)
	return true
}
