package saved

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/internal/agent/discovery"
	"github.com/consul-vip/consul-vip/internal/lib/printable"
	"github.com/consul-vip/consul-vip/internal/system/health"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// version is that of the format. A further field needs no new one, because readers ignore what they do not know.
const version = 1

// file is the format. Later releases must read it, so it shares no type with the rest of the program.
type file struct {
	Version int       `json:"version"` // a reader ignores a file with a higher one
	Written time.Time `json:"written"`
	Learned time.Time `json:"learned,omitzero"` // see State.learned; the file's age counts from then
	Node    string    `json:"node"`
	Prefix  string    `json:"prefix"`

	Index    uint64 `json:"index"`
	Filtered bool   `json:"filtered,omitempty"`
	Keys     []key  `json:"keys"` // the locks, member keys, pins and drains, as the agent last read them

	Boot      string            `json:"boot"`                   // the kernel's boot ID; all following fields count only in that boot
	Suspended int64             `json:"suspended_ms,omitempty"` // for how long the machine had been suspended
	Adoptions []int64           `json:"adoptions,omitempty"`    // when new processes continued the session, in ms since the boot
	Left      []netip.Addr      `json:"left,omitempty"`         // left bound by a planned restart, with their hooks finished
	Checks    map[string]result `json:"checks,omitempty"`       // the latest results
	Services  []service         `json:"services,omitempty"`     // those that ask for addresses, with their health

	// These decide whether the next process inherits the result of a check.
	Restarted   time.Time         `json:"restarted,omitzero"`    // the time of a planned restart
	Definitions map[string]string `json:"definitions,omitempty"` // a digest of each check
}

// key is a key of Consul's.
type key struct {
	Key     string `json:"key"`
	Value   string `json:"value,omitempty"`
	Session string `json:"session,omitempty"`
	Index   uint64 `json:"index,omitempty"`
}

type result struct {
	Fit      bool   `json:"fit"`
	Warning  bool   `json:"warning,omitempty"`
	Reason   string `json:"reason,omitempty"`
	Declined bool   `json:"declined,omitempty"`
}

// service is an instance that asks for addresses of a pool.
type service struct {
	ID      string   `json:"id"`
	Name    string   `json:"name"`
	Tags    []string `json:"tags"`
	Port    int      `json:"port,omitempty"`
	Checked bool     `json:"checked,omitempty"`
	result
}

func (s *State) encode() ([]byte, error) {
	f := file{
		Version: version, Written: s.Written.UTC(), Learned: s.learned.UTC(), Node: s.Node, Prefix: s.Prefix,
		Index: s.Keys.Index, Filtered: s.Keys.Filtered, Keys: keysOf(s.Keys, kv.NewKeys(s.Prefix)),
		Boot: s.Boot.ID, Suspended: s.Boot.Suspended.Milliseconds(), Adoptions: s.Adoptions, Left: s.Left, Checks: map[string]result{},
		Restarted: s.Restarted.UTC(), Definitions: s.Definitions,
	}
	for name, c := range s.Checks {
		f.Checks[name] = result{c.Fit, c.Warning, c.Reason, c.Declined}
	}
	for _, i := range s.Instances {
		f.Services = append(f.Services, service{i.ID, i.Service, i.Tags, i.Port, i.Checked, result{i.Health == discovery.Healthy, i.Warning, i.Detail, false}})
	}
	return json.Marshal(f)
}

// keysOf returns the keys that count without Consul, in order. Only a lock's holder acts on a release request.
func keysOf(s *kv.State, names kv.Keys) (keys []key) {
	for name, l := range s.Locks {
		keys = append(keys, key{names.Lock(name), string(l.Record.Encode()), l.Session, l.Index})
	}
	for node, m := range s.Members {
		keys = append(keys, key{names.Member(node), string(m.Encode()), m.Session, s.Unheard(node).Member})
	}
	for node, f := range s.Former {
		keys = append(keys, key{names.Member(node), string(f.Member.Encode()), "", f.Index})
	}
	for name, p := range s.Pins {
		keys = append(keys, key{names.Pin(name), p.Node, "", p.Index})
	}
	for node, d := range s.Drains {
		keys = append(keys, key{names.Drain(node), "", "", d.Index})
	}
	slices.SortFunc(keys, func(a, b key) int { return strings.Compare(a.Key, b.Key) })
	return keys
}

func decode(data []byte) (*State, error) {
	var f file
	err := json.Unmarshal(data, &f)
	switch {
	case f.Version > version:
		return nil, fmt.Errorf("it has the format %d of a later release", f.Version)
	case err != nil:
		return nil, fmt.Errorf("it is damaged: %w", err)
	case f.Version < 1 || f.Node == "" || f.Node != printable.Line(f.Node):
		return nil, errors.New("it is damaged: it has no version or no node")
	}
	names := kv.NewKeys(f.Prefix)
	list := kv.List{Index: f.Index, Filtered: f.Filtered}
	for _, k := range f.Keys {
		if !strings.HasPrefix(k.Key, names.Folder()) {
			return nil, fmt.Errorf("it is damaged: the key %q is outside its prefix", k.Key)
		}
		list.Pairs = append(list.Pairs, &api.KVPair{Key: k.Key, Value: []byte(k.Value), Session: k.Session, ModifyIndex: k.Index})
	}
	s := &State{
		Node: f.Node, Keys: kv.Next(nil, names, list), Checks: map[string]health.State{}, Definitions: f.Definitions,
		Prefix: f.Prefix, Written: f.Written, Boot: Boot{f.Boot, time.Duration(f.Suspended) * time.Millisecond},
		Adoptions: f.Adoptions, Left: f.Left, Restarted: f.Restarted, learned: cmp.Or(f.Learned, f.Written),
	}
	for name, r := range f.Checks {
		s.Checks[name] = health.State{Known: true, Fit: r.Fit, Warning: r.Warning, Reason: printable.Line(r.Reason), Declined: r.Declined || kv.StoredDeclined(r.Reason)}
	}
	for _, v := range f.Services {
		i := discovery.Instance{ID: v.ID, Service: v.Name, Tags: v.Tags, Port: v.Port, Checked: v.Checked, Warning: v.Warning, Detail: printable.Line(v.Reason)}
		if v.Fit {
			i.Health = discovery.Healthy
		}
		s.Instances = append(s.Instances, i)
	}
	return s, nil
}
