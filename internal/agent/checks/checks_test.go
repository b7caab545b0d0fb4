package checks

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
	_ "github.com/consul-vip/consul-vip/internal/testkit/cleanenv"
)

// An outsider may take an address only if it can tell that it is fit. A link that is up says nothing of a service.
func TestWhichAddressesNeedConsul(t *testing.T) {
	s := Set{running: map[string]*serviceCheck{
		"http":      {cfg: config.Check{HTTP: "http://127.0.0.1/"}},
		"command":   {cfg: config.Check{Command: []string{"true"}}},
		"interface": {cfg: config.Check{Interface: "eth1"}},
		"service":   {cfg: config.Check{Service: "web"}},
	}}
	for _, tt := range []struct {
		require        []string
		needs, inAPool bool
	}{
		{nil, false, true},
		{[]string{"http"}, false, false},
		{[]string{"interface"}, false, true},
		{[]string{"service"}, true, true},
		{[]string{"service", "interface"}, true, true},
		{[]string{"service", "http"}, false, false},
		{[]string{"command", "service"}, false, false},
	} {
		assert.Equal(t, tt.needs, s.Fitness(&config.VIP{Require: tt.require}).NeedsConsul, tt.require)
		assert.Equal(t, tt.inAPool, s.Fitness(&config.VIP{Require: tt.require, Service: "web"}).NeedsConsul, "%s, in a pool", tt.require)
	}
}
