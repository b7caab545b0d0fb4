package netif

import (
	"bytes"
	"fmt"

	"golang.org/x/sys/unix"
)

// A Tag is the address protocol of the addresses that a Host binds. The kernel uses 1 to 3
// (linux/if_addr.h, IFAPROT_*), keepalived 18.
type Tag uint8

// A tag names the program that bound an address. Each program treats only its own as leftovers.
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

// asProtocol is the attribute that is meant for tags.
func (t Tag) asProtocol() tagAttr { return tagAttr{ifaProto, []byte{byte(t)}} }

// asMetric is the substitute on Linux before 5.18, which drops an address's protocol. The metric applies only to the
// route of the address's own prefix. It is about two billion, so that route displaces none of the host's.
func (t Tag) asMetric() tagAttr {
	return tagAttr{unix.IFA_RT_PRIORITY, bytes.Repeat([]byte{byte(t)}, 4)}
}

// attrOn returns the attribute for a release of Linux, such as "5.10.0-33-amd64".
func (t Tag) attrOn(release string) tagAttr {
	var major, minor int
	_, _ = fmt.Sscanf(release, "%d.%d", &major, &minor) // if this fails, the metric works on every kernel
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
