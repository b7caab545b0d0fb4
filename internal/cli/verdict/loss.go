// Package verdict has the rules and the words that the commands deploy and reload share: which addresses may go, and whether a
// new configuration has left a host worse off. It judges what the host can do, so it knows no list of mistakes. It does no I/O.
package verdict

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// Loss is an address for which a host is less able than before. Its text is the end of a sentence about the host.
type Loss struct {
	Address, Why string
}

func (l Loss) Error() string { return fmt.Sprintf("can no longer serve %s: %s", l.Address, l.Why) }

// BrokenHook is a hook whose program cannot run on a host. Its text is the end of a sentence about the host.
type BrokenHook struct {
	Name, Why string
}

func (h BrokenHook) Error() string { return fmt.Sprintf("cannot run the hook %q: %s", h.Name, h.Why) }

// Losses compares two member keys of one host. It returns the addresses that the host could take before, and now cannot take, takes
// only if nobody else can, or fails to serve. That includes an address that the new configuration lacks.
func Losses(before, now kv.Member) (lost []Loss) {
	was := before.Reasons()
	is := now.Reasons()
	for _, name := range slices.Sorted(maps.Keys(before.VIPs)) {
		switch _, contends := now.VIPs[name]; {
		case !contends:
			lost = append(lost, Loss{name, cmp.Or(is.Ineligible[name], whyUnasked(now.Pools))})
		case now.VIPs[name].Tier() > before.VIPs[name].Tier():
			lost = append(lost, Loss{name, is.Unfit[name]})
		case is.Failing[name] != "" && was.Failing[name] == "":
			lost = append(lost, Loss{name, is.Failing[name]})
		case now.Meanings[is.Warning[name]].Kind.IsUnattached() && was.Warning[name] == "":
			lost = append(lost, Loss{name, is.Warning[name]})
		}
	}
	return lost
}

// whyUnasked returns why a member may not even ask for an address of a pool.
func whyUnasked(p kv.Pools) string {
	switch {
	case p.Hidden != nil:
		return "its ACL token may not read the service " + p.Hidden[0]
	case p.Ignored != nil:
		return fmt.Sprintf("it ignores the tag %s: %s", p.Ignored[0].Tag, p.Ignored[0].Reason)
	}
	return "its agent does not ask for the address"
}
