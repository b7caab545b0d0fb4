package netif

import (
	"bytes"
	"net"
)

// IsVRRPMAC reports whether a MAC is that of a virtual router, which moves from host to host (RFC 9568, section 7.3).
func IsVRRPMAC(mac net.HardwareAddr) bool {
	return bytes.HasPrefix(mac, []byte{0, 0, 0x5e, 0, 1}) || bytes.HasPrefix(mac, []byte{0, 0, 0x5e, 0, 2})
}
