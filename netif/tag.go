package netif

import (
	"bytes"
	"fmt"

	"golang.org/x/sys/unix"
)

// A Tag is the address protocol of the addresses that a Host binds. The kernel uses 1 to 3
// (linux/if_addr.h, IFAPROT_*), keepalived 18.
type Tag uint8

// A tag names the program that bound an address. Each program treats only addresses with its own tag as leftovers.
const (
	AgentTag    Tag = 118 // 'v'
	AnnounceTag Tag = 119
)

// ifaProto is IFA_PROTO of linux/if_addr.h, which golang.org/x/sys/unix lacks.
const ifaProto = 11

// tagAttr is the netlink attribute in which the kernel keeps a tag. Each byte of its value is the tag.
type tagAttr struct {
	typ   uint16
	value []byte
}

// asProtocol returns the tag as the address's protocol (IFA_PROTO), the attribute that Linux provides for this purpose.
func (t Tag) asProtocol() tagAttr { return tagAttr{ifaProto, []byte{byte(t)}} }

// asMetric returns the tag as the address's metric, for Linux before 5.18, which drops an address's protocol. The metric
// applies only to the route of the address's own prefix. Its value is about two billion, so that route displaces none of the
// host's routes.
func (t Tag) asMetric() tagAttr {
	return tagAttr{unix.IFA_RT_PRIORITY, bytes.Repeat([]byte{byte(t)}, 4)}
}

// attrOn returns the attribute that carries the tag on a release of Linux, such as "5.10.0-33-amd64".
func (t Tag) attrOn(release string) tagAttr {
	var major, minor int
	_, _ = fmt.Sscanf(release, "%d.%d", &major, &minor) // an unreadable release gets the metric, which works on every kernel
	if major > 5 || major == 5 && minor >= 18 {
		return t.asProtocol()
	}
	return t.asMetric()
}

// tagOfMetric returns the tag that a metric stands for, or 0.
func tagOfMetric(metric []byte) Tag {
	if len(metric) == 0 || !bytes.Equal(metric, Tag(metric[0]).asMetric().value) {
		return 0
	}
	return Tag(metric[0])
}

// kernelRelease returns what "uname -r" prints.
func kernelRelease() string {
	var name unix.Utsname
	_ = unix.Uname(&name) // fails only for a bad pointer
	return unix.ByteSliceToString(name.Release[:])
}
