package discovery

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
)

func TestNearMissesAreReported(t *testing.T) {
	for _, key := range []string{
		"consul-vip-address=", "consulvip.address=", "consul.vip.address=", "CONSUL_VIP_ADDRESS=", "consul-vip/address=",
		"consul–vip.address=", "consul-vip address ", "consul-vip-addresses=", "consul-vip-addr:", "consul-vip-ip=", "consulvip=",
		"consul-vp.adress=", "cosnul-vip.address=", `"consul-vip.address=`, "\ufeffconsul-vip.address=", "http,consul-vip.address=",
		"consul-vip=", "consul-vip.pool=", "Consul-VIP.address=",
	} {
		if tag := key + a; assert.True(t, meant(tag), tag) {
			_, err := config.ParseTag(tag)
			assert.EqualError(t, err, "the tag must begin with exactly consul-vip.address=", tag)
		}
	}
}

func TestTagsOfOthersAreNotReported(t *testing.T) {
	for _, tag := range []string{
		"", "=", "http", "consul", "consul-vip", "consul-vip-managed", "consul-vip-admin=true", "consul-vip-version=0.3.0",
		"address=" + a, "vip=" + a, "consul.address=" + a, "consul-api.address=" + a, "kube-vip.address=" + a,
		"traefik.http.routers.consul-vip.rule=Host(`vip.example.com`)",
	} {
		assert.False(t, meant(tag), tag)
	}
}
