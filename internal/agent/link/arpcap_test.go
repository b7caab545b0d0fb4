package link_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
	"github.com/consul-vip/consul-vip/lease/kv"
)

const linked = `{"links":[{"interface":"eth0"}]}`

func TestSenders(t *testing.T) {
	lock := func(node, session string, unbound bool) kv.Lock {
		return kv.Lock{Session: session, Record: kv.Record{Node: node, Session: session, Unbound: unbound}}
	}
	keys := fixture.KeysWith(map[string][2]string{
		"p/.members/h3": {linked, "s3"}, "p/.members/h2": {linked, "s2"}, "p/.members/h5": {linked, "s5"}, "p/.members/h4": {linked, ""},
	})
	keys.Locks = map[string]kv.Lock{
		"a": lock("h3", "s3", false), "b": lock("h3", "s3", false), "of an owner that stops": lock("h1", "s1", false),
		"free": lock("h6", "", false), "unbound": lock("h2", "s2", true), "of consul lock": {Session: "other"},
	}
	hosts, holders := link.Senders(keys)
	assert.Equal(t, []string{"h1", "h2", "h3", "h5"}, hosts)
	assert.Equal(t, []string{"h1", "h3"}, holders)
}

func TestAnIdleMemberGetsNoShare(t *testing.T) {
	hosts, _ := link.Senders(fixture.KeysWith(map[string][2]string{"p/.members/h1": {linked, "s1"}, "p/.members/h2": {"{}", "s2"}}))
	assert.Equal(t, []string{"h1"}, hosts)
}
