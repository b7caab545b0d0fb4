package kv

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/internal/lib/printable"
	"github.com/consul-vip/consul-vip/internal/lib/setting"
)

// Stray is a key that somebody has probably typed by hand, and that has no effect.
type Stray struct {
	Name string // the lock that the key is meant for; empty if none is known
	Text string // for people: the key, and what is wrong with it
}

// ignore notes a key with an unknown name, unless a program holds it.
func (s *State) ignore(p *api.KVPair) {
	if p.Session == "" {
		s.ignored = append(s.ignored, p.Key)
	}
}

// Strays lists the keys that have no effect, in order. It leaves out the keys that may belong to agents with a longer prefix.
func (s *State) Strays() (strays []Stray) {
	if len(s.ignored)+len(s.Pins)+len(s.Requests)+len(s.Drains) == 0 {
		return nil
	}
	keys := slices.Clone(s.ignored)
	for name := range s.Pins {
		keys = append(keys, s.keys.Pin(name))
	}
	for name := range s.Requests {
		keys = append(keys, s.keys.Release(name))
	}
	for node := range s.Drains {
		keys = append(keys, s.keys.Drain(node))
	}
	slices.Sort(keys)
	known := map[string]bool{}
	for _, name := range s.Names() {
		known[name] = true
	}
	for _, key := range keys {
		if name, why := s.whyStray(key, known); why != "" {
			strays = append(strays, Stray{name, printable.Line(fmt.Sprintf("key %q has no effect: %s", key, why))})
		}
	}
	return strays
}

// whyStray returns the lock that a key is meant for, and why it has no effect. The reason is empty if the key has an effect, or
// may belong to somebody else.
func (s *State) whyStray(key string, known map[string]bool) (name, why string) {
	parts := strings.Split(strings.Trim(strings.TrimPrefix(key, s.keys.Folder()), "/"), "/")
	dir := setting.Trim(parts[0])
	base := setting.Trim(parts[len(parts)-1])
	addr, err := netip.ParseAddr(strings.Trim(dir, "[]"))
	if err == nil {
		dir = addr.Unmap().String()
	}
	if known[dir] {
		name = dir
	}
	switch base := strings.ToLower(base); {
	case len(parts) == 1 && strings.HasSuffix(key, "/"): // a folder, as Consul's UI creates it
		return "", ""
	case len(parts) == 2 && strings.EqualFold("."+strings.TrimPrefix(dir, "."), drainDir):
		return "", s.whyStrayDrain(key, setting.Trim(parts[1]))
	case len(parts) > 2 && err != nil:
		return "", ""
	case base != pinBase && base != releaseBase:
		return name, fmt.Sprintf("only ADDRESS/%s, ADDRESS/%s and %s/NODE are read", pinBase, releaseBase, drainDir)
	case name == "" && s.Filtered:
		return "", ""
	case name == "":
		return "", "there is no such address"
	case key != s.keys.key(name, base):
		return name, "write " + s.keys.key(name, base)
	case base == pinBase && s.Pin(name) == "":
		return name, "its value names no node"
	}
	return "", ""
}

// whyStrayDrain returns why a drain key has no effect, or an empty string. It accepts a node that is no member, because a
// stopped agent deletes its member key, and stays drained.
func (s *State) whyStrayDrain(key, node string) string {
	_, member := s.Members[node]
	if _, former := s.Former[node]; !member && !former {
		if nodes := s.nodesLike(node); len(nodes) > 0 {
			node = slices.Min(nodes)
		}
	}
	if key != s.keys.Drain(node) {
		return "write " + s.keys.Drain(node)
	}
	return ""
}

// nodesLike lists the members whose names differ from node in letter case or by a domain.
func (s *State) nodesLike(node string) (nodes []string) {
	node = strings.ToLower(node)
	for member := range s.Members {
		if m := strings.ToLower(member); strings.HasPrefix(m+".", node+".") || strings.HasPrefix(node, m+".") {
			nodes = append(nodes, member)
		}
	}
	return nodes
}
