package operator

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// ErrUnknownName means that a command's argument is neither an address nor the name of a group.
var ErrUnknownName = errors.New("not an IP address or the name of a group")

// pinsAtOnce is how many pins fit into one transaction.
const pinsAtOnce = 64

// target is what a command is about: an address, or a group by its name.
type target struct {
	name  string   // as the caller has given it
	vip   string   // the address; for a group, one that stands for it
	group string   // the group that moves with it; empty: the address moves alone
	all   []string // the addresses that move, including vip
}

// resolve looks up an address or a group. With an error, it still returns a target that treats name as an address.
func resolve(s *kv.State, name string) (target, error) {
	t := target{name: name, vip: name, all: s.Together(name)}
	if g, ok := s.GroupOf(name); ok && g.Disagreement == "" {
		t.group = g.Name
	}
	unknown := s.CheckName(name)
	if _, err := netip.ParseAddr(name); unknown == nil || err == nil {
		return t, unknown
	}
	g, ok := s.Group(name)
	if !ok {
		return t, unknownName(s, name)
	}
	lead := slices.IndexFunc(g.Locks, func(vip string) bool { return s.ServedBy(vip) != "" })
	if lead < 0 {
		lead = slices.IndexFunc(g.Locks, func(vip string) bool { return !unavailable(s, vip) && len(s.Contenders(vip)) > 0 })
	}
	return target{name: name, vip: g.Locks[max(lead, 0)], group: name, all: g.Locks}, nil
}

func unknownName(s *kv.State, name string) error {
	var known []string
	for _, g := range s.Groups() {
		known = append(known, g.Name)
	}
	switch {
	case s.Filtered:
		return fmt.Errorf("no group %s is visible: %w", name, kv.ErrIncomplete)
	case len(known) == 0:
		return fmt.Errorf("%q is %w; no member has a group", name, ErrUnknownName)
	}
	return fmt.Errorf("%q is %w; known groups: %s", name, ErrUnknownName, strings.Join(known, ", "))
}

// byGroup reports whether the caller has named the group rather than one of its addresses.
func (t target) byGroup() bool { return t.name != t.vip }

// named returns the addresses that the caller has named.
func (t target) named() []string {
	if t.byGroup() {
		return t.all
	}
	return []string{t.vip}
}

// alone returns the target without the rest of the group of its address.
func (t target) alone() target { return target{name: t.name, vip: t.vip, all: []string{t.vip}} }

// agreed returns an error if members disagree about the group, because a request would then move only one of its addresses.
func (t target) agreed(s *kv.State) error {
	if g, _ := s.Group(t.group); g.Disagreement != "" {
		return fmt.Errorf("members disagree about group %s: %s; name its addresses one by one", g.Name, g.Disagreement)
	}
	return nil
}

// servedBy returns the target's addresses that a node serves.
func (t target) servedBy(s *kv.State, node string) []string {
	return slices.DeleteFunc(slices.Clone(t.all), func(vip string) bool { return s.ServedBy(vip) != node })
}

// unavailable reports whether no member may have an address, for a reason that does not concern its group.
func unavailable(s *kv.State, vip string) bool {
	status, _ := s.Owner(vip)
	return s.Pin(vip) == kv.Nobody || status == kv.StatusForeign ||
		(status == kv.StatusFree && s.Locks[vip].Record.State == kv.RecordContested)
}

// arrived reports whether a node serves the address, and as much of its group as it can. With bind = false, its hooks must have attached them.
func (t target) arrived(s *kv.State, node string) bool {
	return !slices.ContainsFunc(t.servedBy(s, node), s.Attaching) && !slices.ContainsFunc(t.all, func(vip string) bool {
		_, contends := s.Members[node].VIPs[vip]
		return s.ServedBy(vip) != node && (vip == t.vip || (contends && !unavailable(s, vip)))
	})
}

// destination is the node to move the target to. It must be able to take every address that is served now.
func (t target) destination(s *kv.State, to string) (string, error) {
	to, err := destination(s, t.vip, to)
	for _, vip := range t.all {
		if err == nil && s.ServedBy(vip) != "" {
			_, err = destination(s, vip, to)
		}
	}
	return to, err
}

// pinned returns the target's addresses that have a pin other than one to nobody.
func (t target) pinned(s *kv.State) []string {
	return slices.DeleteFunc(slices.Clone(t.all), func(vip string) bool {
		pin, ok := s.Pins[vip]
		return !ok || pin.Node == kv.Nobody
	})
}

// withPins returns the addresses that the caller has named, and those whose pins would contradict a new one.
// An address that was withheld from its group stays so, unless it is named itself.
func (t target) withPins(s *kv.State) []string {
	vips := t.named()
	if t.byGroup() && s.Pin(t.vip) != kv.Nobody {
		vips = slices.DeleteFunc(slices.Clone(vips), func(vip string) bool { return s.Pin(vip) == kv.Nobody })
	}
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(vips, t.pinned(s)))))
}

// pin pins addresses to a node, as put does. Those of a group change together if they fit into a transaction.
func (o *Operator) pin(ctx context.Context, vips []string, node string) error {
	for some := range slices.Chunk(vips, pinsAtOnce) {
		var keys []string
		for _, vip := range some {
			keys = append(keys, o.keys.Pin(vip))
		}
		if _, err := o.put(ctx, node, keys...); err != nil {
			return err
		}
	}
	return nil
}

// unpin deletes the pins that s shows for addresses. The last pin of a group holds all of it in place, so
// the order does not matter.
func (o *Operator) unpin(ctx context.Context, s *kv.State, vips []string) error {
	for _, vip := range vips {
		if pin, ok := s.Pins[vip]; ok {
			if err := o.ensureRemoved(ctx, o.keys.Pin(vip), pin.Index); err != nil {
				return err
			}
		}
	}
	return nil
}
