// Package vrrp recognizes the MACs of VRRP, the protocol of keepalived.
package vrrp

import (
	"bytes"
	"net"
)

// IsVirtualMAC reports whether a MAC is that of a virtual router, which moves from host to host (RFC 9568, section 7.3).
func IsVirtualMAC(mac net.HardwareAddr) bool {
	return bytes.HasPrefix(mac, []byte{0, 0, 0x5e, 0, 1}) || bytes.HasPrefix(mac, []byte{0, 0, 0x5e, 0, 2})
}
