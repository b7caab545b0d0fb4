package main

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/hashicorp/consul/api"
)

// consulState is the part of Consul's state that the invariants are about.
type consulState struct {
	locks   map[netip.Addr]string // node that holds the lock, or a description of another holder
	members map[string]bool
	ranking string // changes with the member keys and the holders of the locks
}

// consulState reads the state with consistent reads, which only a leader with a quorum
// answers.
func (l *chaosLab) consulState(ctx context.Context) (consulState, error) {
	var pairs api.KVPairs
	var sessions []*api.SessionEntry
	err := l.request(ctx, func(ctx context.Context, c *api.Client) (err error) {
		consistent := (&api.QueryOptions{RequireConsistent: true}).WithContext(ctx)
		pairs, _, err = c.KV().List(keys.All(), consistent)
		if err != nil {
			return err
		}
		sessions, _, err = c.Session().List(consistent)
		return err
	})
	if err != nil {
		return consulState{}, err
	}
	holders := make(map[string]string)
	for _, s := range sessions {
		holders[s.ID] = s.Node
		if s.Name != "consul-vip" {
			holders[s.ID] = s.Name + " on " + s.Node
		}
	}
	state := consulState{locks: make(map[netip.Addr]string), members: make(map[string]bool)}
	for _, p := range pairs {
		if p.Session == "" {
			continue
		}
		if vip, ok := keys.LockOf(p.Key); ok {
			state.locks[vip] = holders[p.Session]
			state.ranking += fmt.Sprintln(vip, p.Session)
		}
		if member, ok := keys.MemberOf(p.Key); ok {
			state.members[member] = true
			state.ranking += fmt.Sprintln(member, p.ModifyIndex)
		}
	}
	return state, nil
}
