package main

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSectionsLimitThePlan(t *testing.T) {
	o := everything
	require.ErrorContains(t, o.sections.Set("hosts"), `"hosts" is none of failures,service,tutorial,host,fleet,scale,pool,update`)
	require.NoError(t, o.sections.Set("host"))
	require.Empty(t, planned(o))
	require.Empty(t, o.servicePlan())
	require.Empty(t, o.fleetPlan())
	require.Empty(t, o.scalePlan())
	require.False(t, o.measuresPools())
	require.Empty(t, o.updatePlan())
	require.Equal(t, everything.restPlan(), o.restPlan())
	require.Equal(t, everything.packetPlan(), o.packetPlan())
}

func TestRewriteKeepsOtherSections(t *testing.T) {
	atRest := func(cpu float64) scaleResults {
		return scaleResults{{scaleRun{scaleCase{standard, 1}, false}, figures{idleCPU: cpu}, nil}}
	}
	pools := poolCosts{blocks: []float64{1, 2}, pool: []float64{3, 4}, waits: []time.Duration{time.Second}}
	old := report(machine{consulVIP: "run 1"}, everything, findings{pools: pools})
	o := everything
	o.sections = sectionList{hostSection}

	page := rewrite(old, machine{consulVIP: "run 2"}, o, findings{rest: atRest(1.11)})
	require.Contains(t, hostSection.in(page), "1.11 (1)")
	page = rewrite(page, machine{consulVIP: "run 3"}, o, findings{rest: atRest(2.22)})
	require.Contains(t, hostSection.in(page), "2.22 (1)")
	require.Regexp(t, "run 3.*-sections host`", hostSection.runIn(page))
	require.Contains(t, poolSection.runIn(page), "run 1")
	require.Equal(t, old, strings.NewReplacer(hostSection.in(page), "", hostSection.runIn(page), "").Replace(page))
	require.NotContains(t, page, "run 2")
}
