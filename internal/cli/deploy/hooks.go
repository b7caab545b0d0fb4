package deploy

import (
	"fmt"
	"maps"
	"slices"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/cli/verdict"
	"github.com/consul-vip/consul-vip/internal/lib/printable"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// newHooks returns the names of the hooks that an update adds, or whose command it changes. Only those fail a host that cannot run
// them. The others may have been broken before, and an agent of 0.17.0 does not say so.
func newHooks(old, now []config.Hook) (names []string) {
	for _, h := range now {
		if !slices.ContainsFunc(old, func(o config.Hook) bool { return o.Name == h.Name && slices.Equal(o.Command, h.Command) }) {
			names = append(names, h.Name)
		}
	}
	return names
}

// cannotRun returns an error about the first of some hooks that a member cannot run, or nil.
func cannotRun(m kv.Member, hooks []string) error {
	for _, name := range hooks {
		if why, broken := m.BrokenHooks[name]; broken {
			return verdict.BrokenHook{Name: name, Why: why}
		}
	}
	return nil
}

// brokenHooks returns a sentence for each hook that some members cannot run, except for the hooks in judged.
func brokenHooks(keys *kv.State, members, judged []string) (texts []string) {
	hooks := map[string]bool{}
	for _, node := range members {
		for name := range keys.Members[node].BrokenHooks {
			hooks[name] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(hooks)) {
		if cannot := fmt.Sprintf("cannot run the hook %q", name); !slices.Contains(judged, name) {
			texts = append(texts, printable.Reasons(members, cannot, cannot, func(node string) string { return keys.Members[node].BrokenHooks[name] })...)
		}
	}
	return texts
}
