package simulation

import (
	"slices"
	"time"
)

// shrink returns a few of the faults with which a cluster fails that failed with all of them:
// none can be left out, unless the time was over. fails injects some of them once.
//
// It is the delta debugging of Zeller and Hildebrandt, "Simplifying and Isolating
// Failure-Inducing Input", which leaves out ever smaller parts.
func shrink(faults []int, until time.Time, fails func([]int) bool) []int {
	still := func(faults []int) bool { return time.Now().Before(until) && fails(faults) }
	if still(nil) {
		return nil
	}
	for parts := 2; len(faults) > 1 && parts <= len(faults); {
		if fewer, found := leaveOutPart(faults, parts, still); found {
			faults, parts = fewer, max(parts-1, 2)
		} else if parts == len(faults) {
			break
		} else {
			parts = min(2*parts, len(faults))
		}
	}
	return faults
}

// leaveOutPart returns the faults without one of as many parts, if they still fail.
func leaveOutPart(faults []int, parts int, still func([]int) bool) (fewer []int, found bool) {
	for i := range parts {
		low, high := i*len(faults)/parts, (i+1)*len(faults)/parts
		fewer = slices.Concat(faults[:low], faults[high:])
		if still(fewer) {
			return fewer, true
		}
	}
	return nil, false
}
