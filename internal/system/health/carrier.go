package health

import (
	"fmt"
	"net"
	"slices"
)

// carrier returns nil if an interface is up and has a carrier. It asks the kernel by netlink, because
// /sys may be missing, or show another network namespace.
func carrier(name string) error {
	all, err := net.Interfaces()
	if err != nil {
		return fmt.Errorf("%w: %w", errNoResult, err)
	}
	switch at := slices.IndexFunc(all, func(i net.Interface) bool { return i.Name == name }); {
	case at < 0:
		return fmt.Errorf("there is no interface %s", name)
	case all[at].Flags&net.FlagUp == 0:
		return fmt.Errorf("%s is down", name)
	case all[at].Flags&net.FlagRunning == 0:
		return fmt.Errorf("%s has no carrier", name)
	}
	return nil
}
