package main

import (
	"context"
	"slices"
)

// tutorialScenarios are the failures in the README's table.
func tutorialScenarios() []scenario {
	return slices.DeleteFunc(slices.Concat(serviceScenarios, scenarios), func(sc scenario) bool { return !slices.Contains(summaryRows, sc.name) })
}

// tutorialPlan returns an item for each of those failures that the command line names.
func (o options) tutorialPlan() (plan []item) {
	for _, sc := range tutorialScenarios() {
		if o.wants(tutorialSection) && o.selects(tutorial, sc.name) {
			plan = append(plan, item{sc, slices.Repeat([][]peer{{tutorial}}, o.n)})
		}
	}
	return plan
}

func (b *bench) measureTutorial(ctx context.Context) results {
	return b.runItems(ctx, b.tutorialPlan(), nil)
}

// tutorialSection returns the section on the tutorial's file. As a section, it can be measured again alone when that file changes.
func (f findings) tutorialSection() string {
	return below(tutorialSection.heading()+tutorialText, grid(tutorialScenarios(), []peer{tutorial}, f.tutorial.cell))
}

const tutorialText = `
These runs have the settings of [examples/traefik.hcl](../../examples/traefik.hcl), without its ` + "`service`" + ` check. Only the first
row has a service and its ` + "`http`" + ` check.

`
