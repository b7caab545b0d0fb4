package vip

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// The link of an address with bind = false, or without an interface, has no wire.
func TestALinkWithoutAWireTakesNobodyForGone(t *testing.T) {
	s := &newFakeVIP(nil).vip.segment
	s.link = link.NewMissing("", errTest)
	assert.True(t, s.ownerServes(t.Context(), kv.Record{Node: "h2"}))
	assert.True(t, s.memberAnswers(t.Context(), "h2"))
}
