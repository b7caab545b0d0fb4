package checks

import (
	"cmp"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/system/health"
	_ "github.com/consul-vip/consul-vip/internal/testkit/cleanenv"
	"github.com/consul-vip/consul-vip/lease/kv"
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

func TestWhatOtherMembersLearnOfACheck(t *testing.T) {
	for sentence, tt := range map[string]struct {
		check config.Check
		state health.State
		want  kv.Meaning
	}{
		"check db: the check has not run yet": {config.Check{}, health.State{}, kv.Meaning{Kind: kv.NoResult, Check: "db"}},
		"check db: exit status 1": {
			config.Check{Command: []string{"false"}},
			health.State{Known: true, Reason: "exit status 1", Declined: true},
			kv.Meaning{Kind: kv.NotPassing, Check: "db", Result: "exit status 1", Declined: true, DeclinedBy: kv.ByProgram},
		},
		"check db: status 503": {
			config.Check{HTTP: "http://localhost/primary"},
			health.State{Known: true, Reason: "status 503", Declined: true},
			kv.Meaning{Kind: kv.NotPassing, Check: "db", Result: "status 503", Declined: true, DeclinedBy: kv.ByHTTP},
		},
		"check db: connection refused": {
			config.Check{HTTP: "http://localhost/primary"},
			health.State{Known: true, Reason: "connection refused"},
			kv.Meaning{Kind: kv.NotPassing, Check: "db", Result: "connection refused"},
		},
		"check db: up is warning": {
			config.Check{Service: "db"},
			health.State{Known: true, Fit: true, Warning: true, Reason: "up is warning"},
			kv.Meaning{Kind: kv.NotPassing, Check: "db", Result: "up is warning"},
		},
	} {
		db := &serviceCheck{cfg: tt.check}
		db.state.Set(tt.state)
		s := Set{running: map[string]*serviceCheck{"db": db}}
		r := s.Fitness(&config.VIP{Require: []string{"db"}})
		err := cmp.Or(r.Unknown, r.Unfit, r.Warning)
		assert.EqualError(t, err, sentence)
		assert.Equal(t, tt.want, kv.MeaningOf(err), sentence)
	}
}
