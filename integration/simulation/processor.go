package simulation

import (
	"sync/atomic"
	"time"
)

// timeSlice is how long a starved process runs each time.
const timeSlice = 3 * time.Millisecond

// A processor is what a host's process shares with other programs. It is safe for concurrent use.
type processor struct {
	late atomic.Int64 // how long the others run between two slices of the process; 0: there are none
}

// wait returns how long it is until the process runs.
func (p *processor) wait() time.Duration {
	late := time.Duration(p.late.Load())
	if late == 0 {
		return 0
	}
	return max(0, late-time.Duration(time.Now().UnixNano())%(late+timeSlice))
}
