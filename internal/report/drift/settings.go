// Package drift finds settings that differ: between the members, and between a running agent and its files. All its
// functions are pure.
package drift

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/consul-vip/consul-vip/config"
)

// Settings maps keys of the configuration to their values, as text that is equal where the settings are. Agents of
// several versions compare these texts, so the form of a value must never change. Add a key instead.
type Settings map[string]string

const (
	// poolScope begins the keys of pool blocks. Those of vip blocks have no prefix.
	poolScope = "pool."
	// exceptions separates the value of most blocks from those of the others.
	exceptions = ", but "
	// maxValue limits the bytes of a value, so that thousands of addresses do not enlarge the member key.
	maxValue = 100
)

// blockKey is a key of vip and pool blocks. Its value is empty for a block in which the key has no effect.
type blockKey struct {
	name  string
	value func(*config.VIP) string
}

// Shared returns the settings that should be the same on all hosts with an address. They contain nothing of a check or a
// hook but a check's name, so anybody may read them.
func Shared(cfg *config.Config) Settings {
	s := Settings{"session_ttl": cfg.Consul.SessionTTL.String(), "check_ttl": cfg.Consul.CheckTTL.String(), "max_arp_rate": fmt.Sprint(cfg.MaxARPRate)}
	s.add(cfg, []blockKey{
		{"require", requirements(cfg.Checks)},
		{"when_none_fit", func(v *config.VIP) string { return textIf(v.Checked() || v.Pool != "", v.WhenNoneFit) }},
		{"bind", func(v *config.VIP) string { return fmt.Sprint(!v.Unbound) }},
		{"preempt", func(v *config.VIP) string { return fmt.Sprint(v.PreemptDelay > 0) }},
		{"preempt_delay", func(v *config.VIP) string { return textIf(v.PreemptDelay > 0, v.PreemptDelay) }},
		{"on_loss", func(v *config.VIP) string { return string(v.OnLoss) }},
		{"on_outage", func(v *config.VIP) string { return string(v.OnOutage) }},
		{"on_conflict", func(v *config.VIP) string { return textIf(!v.Unbound, v.OnConflict) }},
		{"takeover", func(v *config.VIP) string { return textIf(!v.Unbound, v.Takeover) }},
		{"dead_man", func(v *config.VIP) string { return textIf(!v.Unbound, v.DeadMan) }},
		{"reset_connections", func(v *config.VIP) string { return textIf(!v.Unbound, v.ResetConnections) }},
		{"host_check.misses", func(v *config.VIP) string {
			return textIf(!v.Unbound && v.Takeover != config.TakeoverStrict, v.HostCheck.Misses)
		}},
		{"host_check.interval", func(v *config.VIP) string { return textIf(v.HostCheck.Misses > 0, v.HostCheck.Interval) }},
	})
	return s
}

// Own returns settings that may differ between hosts, and that anybody may read. With them an agent can be compared with
// its files without its socket.
func Own(cfg *config.Config) Settings {
	var hooks, pools []string
	for _, h := range cfg.Hooks {
		hooks = append(hooks, h.Name)
	}
	for _, p := range cfg.Pools {
		pools = append(pools, p.Name)
	}
	slices.Sort(pools)
	return Settings{"data_dir": digest(cfg.DataDir), "the hooks": digest(fmt.Sprint(hooks)), "the pools": digest(fmt.Sprint(pools))}
}

// Private returns [Shared], [Own] and the other settings, to compare an agent with its own files. It leaves out how the agent is
// reached and reaches Consul. Checks and hooks are only digests, but a weak password can be guessed from those, so the result
// is for the agent's user alone.
func Private(cfg *config.Config) Settings {
	s := Shared(cfg)
	s.add(cfg, []blockKey{
		{"priority", func(v *config.VIP) string { return fmt.Sprint(v.Priority) }},
		{"interface", func(v *config.VIP) string { return fmt.Sprintf("%q", v.Interface) }},
		{"group", func(v *config.VIP) string { return fmt.Sprintf("%q", v.Group) }},
		{"prefix length", func(v *config.VIP) string { return fmt.Sprint(v.Prefix.Bits()) }},
		{"announce", func(v *config.VIP) string { return fmt.Sprint(v.Announce.Interval, v.Announce.Jitter) }},
		{"host_check.witnesses", func(v *config.VIP) string { return fmt.Sprint(v.Witnesses) }},
	})
	s["log_level"] = cfg.LogLevel.String()
	s["log_json"] = fmt.Sprint(cfg.LogJSON)
	s["node_name"] = cfg.NodeName
	s["http"] = fmt.Sprint(cfg.HTTP)
	s["service"] = cfg.Consul.Service
	maps.Copy(s, Own(cfg))
	// These lists are part of the form: a new field of a block follows them, and only if it is set.
	for _, c := range cfg.Required() {
		s[CheckKey(c.Name)] = digest(fmt.Sprintf("%q %v", []any{c.HTTP, c.Header, c.ExpectText, c.TCP, c.Command, c.Service, c.Interface, c.Process},
			[]any{c.TLSSkipVerify, c.ExpectStatus, c.Interval, c.Timeout, c.Rise, c.Fall}) + textIf(c.Retry > 0, c.Retry) + c.User)
	}
	for _, h := range cfg.Hooks {
		s[fmt.Sprintf("hook %q", h.Name)] = digest(fmt.Sprintf("%q %v", h.Command, []any{h.On, h.Timeout, h.VIPs, h.Groups}) + h.User + textIf(h.Attach, " attach"))
	}
	for _, p := range cfg.Pools {
		s[fmt.Sprintf("pool %q", p.Name)] = digest(fmt.Sprint(p.Addresses, p.Services))
	}
	return s
}

// CheckKey returns the key of a check in [Private].
func CheckKey(name string) string { return fmt.Sprintf("check %q", name) }

// Changed returns the keys that have other values in other, in order. A key that only one side has does not count: another
// key says why it is missing, or that side's version does not know it.
func (s Settings) Changed(other Settings) (keys []string) {
	for _, key := range slices.Sorted(maps.Keys(s)) {
		value, known := other[key]
		if known && value != s[key] {
			keys = append(keys, key)
		}
	}
	return keys
}

// OtherBlocks returns the hook and pool blocks that only one of two results of [Private] has, in order.
func (s Settings) OtherBlocks(other Settings) []string {
	return slices.DeleteFunc(inOne(slices.Collect(maps.Keys(s)), slices.Collect(maps.Keys(other))), func(key string) bool {
		return !strings.HasPrefix(key, `hook "`) && !strings.HasPrefix(key, `pool "`)
	})
}

// inOne returns the names that are in only one of two sets, in order.
func inOne(a, b []string) []string {
	count := map[string]int{}
	for _, name := range slices.Concat(a, b) {
		count[name]++
	}
	maps.DeleteFunc(count, func(_ string, n int) bool { return n > 1 })
	return slices.Sorted(maps.Keys(count))
}

// block is a vip or a pool block.
type block struct {
	name string
	*config.VIP
}

// add adds the keys of the vip blocks, and those of the pools.
func (s Settings) add(cfg *config.Config, keys []blockKey) {
	var vips, pools []block
	for i := range cfg.VIPs {
		if cfg.VIPs[i].Pool == "" {
			vips = append(vips, block{cfg.VIPs[i].Addr().String(), &cfg.VIPs[i]})
		}
	}
	for _, p := range cfg.Pools {
		p.Template.Pool = p.Name
		pools = append(pools, block{p.Name, &p.Template})
	}
	for scope, blocks := range map[string][]block{"": vips, poolScope: pools} {
		slices.SortFunc(blocks, func(a, b block) int { return strings.Compare(a.name, b.name) })
		for _, key := range keys {
			text := summary(blocks, key)
			if text != "" {
				s[scope+key.name] = text
			}
		}
	}
}

// summary returns the value that a key has in most blocks, and then the exceptions: "8, but 0 for 10.77.0.101".
func summary(blocks []block, key blockKey) string {
	values := make([]string, len(blocks))
	count := map[string]int{}
	usual := ""
	for i, b := range blocks {
		values[i] = key.value(b.VIP)
		if values[i] == "" {
			continue
		}
		count[values[i]]++
		if count[values[i]] > count[usual] {
			usual = values[i]
		}
	}
	var others []string
	for i, value := range values {
		if value != "" && value != usual {
			others = append(others, value+" for "+blocks[i].name)
		}
	}
	if len(others) == 0 {
		return clip(usual)
	}
	return clip(usual) + exceptions + clip(strings.Join(others, ", "))
}

// requirements returns the value of require. Checks of interfaces have no names there, because import names them after
// their interfaces, which may differ between hosts.
func requirements(checks []config.Check) func(*config.VIP) string {
	carrier := map[string]bool{}
	for _, c := range checks {
		carrier[c.Name] = c.Interface != ""
	}
	return func(v *config.VIP) string {
		names := slices.Clone(v.Require)
		for i, name := range names {
			if carrier[name] {
				names[i] = "an interface"
			}
		}
		slices.Sort(names)
		return "[" + strings.Join(names, ", ") + "]"
	}
}

func textIf(applies bool, value any) string {
	if !applies {
		return ""
	}
	return fmt.Sprint(value)
}

// clip replaces the end of a long text by a digest of the whole.
func clip(text string) string {
	if len(text) <= maxValue {
		return text
	}
	return strings.ToValidUTF8(text[:maxValue], "") + "... #" + digest(text)
}

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%x", sum[:6])
}
