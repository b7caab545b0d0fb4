package doctor

import (
	"errors"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/internal/report/status"
	"github.com/consul-vip/consul-vip/lease/consul"
)

func TestCertificate(t *testing.T) {
	const (
		day       = 24 * time.Hour
		year      = 365 * day
		file      = "/etc/consul-vip-tls/client.pem"
		copied    = "/run/credentials/consul-vip.service/client.pem"
		noRestart = "replace " + file + " and its key; the agent needs no restart"
	)
	now := time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)
	issued := func(file string, life, left time.Duration) *consul.Certificate {
		return &consul.Certificate{File: file, NotBefore: now.Add(left - life), NotAfter: now.Add(left)}
	}
	has := func(ofAgent, ofDoctor *consul.Certificate) func(*Facts) {
		return func(f *Facts) {
			f.Now = now
			f.Agent = &status.Snapshot{Certificate: ofAgent}
			f.Certificate = ofDoctor
		}
	}
	fresh, expired := issued(file, year, year), issued(file, year, -time.Second)
	expect(t, "certificate", map[string]situation{
		"a year, 15 days left":     {has(issued(file, year, 15*day), nil), OK, "until 2026-06-16T00:00:00Z"},
		"a year, 13 days left":     {has(issued(file, year, 13*day), nil), Warning, "expires at 2026-06-14T00:00:00Z"},
		"when Vault renews it":     {has(issued(file, 100*time.Hour, 7*time.Hour), nil), OK, ""},
		"Vault has not renewed it": {has(issued(file, 100*time.Hour, 4*time.Hour), nil), Warning, noRestart},
		"expired":                  {has(expired, nil), Problem, noRestart},
		"the unit has an old copy": {has(issued(copied, year, -day), fresh), Problem, "then restart the agent"},
		"the agent does not tell":  {has(nil, expired), Problem, noRestart},
	})

	refused := func(f *Facts) {
		has(expired, expired)(f)
		f.Consul = nil
		f.ConsulErr = errors.New("remote error: tls: bad certificate")
		f.KeysErr = f.ConsulErr
		f.Agent.Consul.Error = f.ConsulErr.Error()
	}
	for _, check := range []string{"agent", "consul"} {
		expect(t, check, map[string]situation{"Consul refuses it": {refused, Problem, noRestart}})
	}
}
