package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/integration/lab"
)

func TestParseNuisances(t *testing.T) {
	drawn := make(map[string]bool)
	for seed := range uint64(200) {
		ns, err := parseNuisances("", lab.Clients, seed)
		require.NoError(t, err)
		drawn[ns.String()] = true
		again, err := parseNuisances(ns.String(), lab.Clients, 0)
		require.NoError(t, err)
		require.Equal(t, ns.String(), again.String())
	}
	require.Len(t, drawn, 1<<len(nuisancesOf(lab.Clients)), "every combination is drawn")
	_, err := parseNuisances(string(deadGateway), lab.ServersOnHosts, 0)
	require.EqualError(t, err, `the world servers has no nuisance "dead-gateway", but refusals,foreign-tag`)
}
