package link_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/link"
)

func TestWiresOfAFamilyShareABudget(t *testing.T) {
	assert.Nil(t, link.NewARPCap(&config.Config{}).Budget(announcer.IPv4), "there is no limit")

	limit := link.NewARPCap(&config.Config{MaxARPRate: 15})
	ipv4 := limit.Budget(announcer.IPv4)
	assert.NotNil(t, ipv4)
	assert.Same(t, ipv4, limit.Budget(announcer.IPv4))
	assert.NotSame(t, ipv4, limit.Budget(announcer.IPv6))
}
