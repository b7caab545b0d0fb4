package scene

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// Store reads and writes a scene's keys in Consul. On a busy machine, Consul may elect a new
// leader at any time, so a request is repeated until it succeeds, except in a condition.
type Store struct{ s *Scene }

// Record is the value of a lock.
type Record struct {
	State     string    `json:"state"`
	Node      string    `json:"node"`
	Interface string    `json:"interface"`
	MAC       string    `json:"mac"`
	Since     time.Time `json:"since"`
	Session   string    `json:"session"`
	TTL       string    `json:"ttl"`
	AllocID   string    `json:"alloc_id"`
	Job       string    `json:"job"`
	Reason    string    `json:"reason"`

	Before []json.RawMessage `json:"before"`
}

// Settled reports whether the owner has written all that it writes about a takeover.
func (r Record) Settled() bool { return r.State == "held" && len(r.Before) == 0 }

// LockKey is the lock of an address. Like all keys here, it is relative to the prefix.
func LockKey(vip netip.Addr) string { return vip.String() + "/.lock" }

// PinKey names the node that an address is pinned to.
func PinKey(vip netip.Addr) string { return vip.String() + "/pin" }

// ReleaseKey asks the owner to release an address.
func ReleaseKey(vip netip.Addr) string { return vip.String() + "/release" }

// MemberKey is the key of a host's member.
func MemberKey(h *lab.Host) string { return ".members/" + h.Name }

// DrainKey drains a node.
func DrainKey(node string) string { return ".drain/" + node }

// Get reads a key below the prefix; nil if there is none.
func (st Store) Get(key string) (pair *api.KVPair) {
	st.s.T.Helper()
	st.s.Retry("reading "+key, func() (err error) {
		pair, err = st.Read(key)
		return err
	})
	return pair
}

// Read is Get without repetition, for conditions.
func (st Store) Read(key string) (*api.KVPair, error) {
	pair, _, err := st.s.ConsulServer.API.KV().Get(st.s.Name+"/"+key, &api.QueryOptions{RequireConsistent: true})
	return pair, err
}

// Put writes a key below the prefix, as "consul kv put" does.
func (st Store) Put(key, value string) {
	st.s.T.Helper()
	st.s.Retry("writing "+key, func() error {
		_, err := st.s.ConsulServer.API.KV().Put(&api.KVPair{Key: st.s.Name + "/" + key, Value: []byte(value)}, nil)
		return err
	})
}

// Remove deletes a key below the prefix, as "consul kv delete" does.
func (st Store) Remove(key string) {
	st.s.T.Helper()
	st.s.Retry("deleting "+key, func() error {
		_, err := st.s.ConsulServer.API.KV().Delete(st.s.Name+"/"+key, nil)
		return err
	})
}

// Lock reads the lock of an address, for conditions. It is an error if there is none.
func (st Store) Lock(vip netip.Addr) (*api.KVPair, Record, error) {
	var r Record
	pair, err := st.Read(LockKey(vip))
	if err != nil {
		return nil, r, err
	}
	if pair == nil {
		return nil, r, errors.New("no lock")
	}
	return pair, r, json.Unmarshal(pair.Value, &r)
}

// LockOf reads the lock of an address, which must exist.
func (st Store) LockOf(vip netip.Addr) (pair *api.KVPair, r Record) {
	st.s.T.Helper()
	st.s.Retry("reading the lock of "+vip.String(), func() (err error) {
		pair, r, err = st.Lock(vip)
		return err
	})
	return pair, r
}

// Index is where the lock of an address was written last, once it is settled.
func (st Store) Index(vip netip.Addr) (index uint64) {
	st.s.T.Helper()
	st.s.Retry("reading the settled lock of "+vip.String(), func() error {
		pair, r, err := st.Lock(vip)
		if err == nil && !r.Settled() {
			err = fmt.Errorf("%+v", r)
		}
		if err == nil {
			index = pair.ModifyIndex
		}
		return err
	})
	return index
}

// Indexes returns where the lock of each address was written last.
func (st Store) Indexes() map[netip.Addr]uint64 {
	st.s.T.Helper()
	indexes := make(map[netip.Addr]uint64)
	for _, vip := range st.s.VIPs {
		indexes[vip] = st.Index(vip)
	}
	return indexes
}

// Session returns the session that holds the lock. It may belong to another program
// than consul-vip.
func (st Store) Session() string {
	st.s.T.Helper()
	pair := st.Get(LockKey(st.s.VIP))
	st.s.NotNil(pair)
	st.s.NotEmpty(pair.Session, "session of the lock")
	return pair.Session
}

// SessionGone is met when Consul has no such session.
func (st Store) SessionGone(session string) Condition {
	return Expect("the session "+session+" to end", func() error {
		entry, _, err := st.s.ConsulServer.API.Session().Info(session, &api.QueryOptions{RequireConsistent: true})
		if err == nil && entry != nil {
			err = errors.New("it is still there")
		}
		return err
	})
}

// Priorities returns the addresses that the instance of a host holds or contends
// for, with its priority for each.
func (st Store) Priorities(h *lab.Host) (map[netip.Addr]int, error) {
	pair, err := st.Read(MemberKey(h))
	if err != nil {
		return nil, err
	}
	if pair == nil || pair.Session == "" {
		return nil, fmt.Errorf("%s is no member", h.Name)
	}
	var member struct{ VIPs map[netip.Addr]int }
	err = json.Unmarshal(pair.Value, &member)
	return member.VIPs, err
}

// MemberOn is met when the instance of a host holds or contends for every address.
func (st Store) MemberOn(h *lab.Host) Condition {
	return Expect(fmt.Sprintf("%s to contend for %v", h.Name, st.s.VIPs), func() error {
		contended, err := st.Priorities(h)
		for _, vip := range st.s.VIPs {
			if _, ok := contended[vip]; err == nil && !ok {
				err = fmt.Errorf("its addresses %v", contended)
			}
		}
		return err
	})
}

// MemberWith is met when the instance of a host is a member with this priority for
// an address.
func (st Store) MemberWith(h *lab.Host, vip netip.Addr, priority int) Condition {
	return Expect(fmt.Sprintf("%s to have priority %d for %s", h.Name, priority, vip), func() error {
		vips, err := st.Priorities(h)
		if got, ok := vips[vip]; err == nil && (!ok || got != priority) {
			err = fmt.Errorf("its priorities %v", vips)
		}
		return err
	})
}

// AllContend is met when a host contends for all addresses, and is fit for them.
func (st Store) AllContend(h *lab.Host) Condition {
	return Expect(h.Name+" to contend for all addresses", func() error {
		priorities, err := st.Priorities(h)
		if err == nil && slices.ContainsFunc(st.s.VIPs, func(vip netip.Addr) bool { return priorities[vip] != 100 }) {
			err = fmt.Errorf("%v", priorities)
		}
		return err
	})
}

// Pin is the node that the address is pinned to, "" if it is not.
func (st Store) Pin() string {
	st.s.T.Helper()
	if pair := st.Get(PinKey(st.s.VIP)); pair != nil {
		return string(pair.Value)
	}
	return ""
}

// Printed returns the value of the lock, as "consul kv get" prints it.
func (st Store) Printed(h *lab.Host) (text string) {
	st.s.T.Helper()
	st.s.Retry("consul kv get", func() error {
		out, err := h.Run(st.s.T.Context(), lab.Command{Args: []string{st.s.Consul, "kv", "get", st.s.Name + "/" + LockKey(st.s.VIP)}})
		text = strings.TrimSpace(string(out))
		return err
	})
	return text
}
