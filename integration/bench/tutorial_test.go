package main

import (
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
)

func TestTutorialHasTheSettingsOfItsFile(t *testing.T) {
	// settings returns the address's and the HTTP check's, without names and URL.
	settings := func(text []byte) (config.VIP, config.Check) {
		cfg, err := config.Texts{"vip.hcl": text}.Load(nil, "vip.hcl")
		require.NoError(t, err)
		v, check := cfg.VIPs[0], cfg.Checks[slices.IndexFunc(cfg.Checks, func(c config.Check) bool { return c.HTTP != "" })]
		v.Require, check.Name, check.HTTP = nil, "", ""
		return v, check
	}
	file, err := os.ReadFile("../../examples/traefik.hcl")
	require.NoError(t, err)
	wantVIP, wantCheck := settings(file)
	e := newEntry(&trial{benchLab: &benchLab{bench: &bench{}}, scenario: serviceScenarios[0]}, tutorial, 0)
	gotVIP, gotCheck := settings(tutorial.configuration(e))
	require.Equal(t, wantVIP, gotVIP)
	require.Equal(t, wantCheck, gotCheck)
}

func TestTutorialSectionIsOneColumnOfTheReadme(t *testing.T) {
	o := everything
	o.sections = sectionList{tutorialSection}
	want := map[key]int{}
	for _, row := range summaryRows {
		want[key{tutorial.name(), row}] = o.n
	}
	require.Equal(t, want, planned(o))

	old := report(machine{}, everything, findings{failures: results{{standard.name(), powerLoss}: gaps(200)}})
	page := rewrite(old, machine{}, o, findings{tutorial: results{{tutorial.name(), powerLoss}: gaps(300)}})
	require.Equal(t, summaryHead+"| power loss | 0.2 s | 0.3 s | – | – |\n", summary(page))
}
