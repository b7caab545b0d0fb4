package scene

import (
	"time"
)

// QuickEnough is a generous time for the takeover of a dead host's address. The old
// way, by the end of the owner's session, takes six seconds at least.
const QuickEnough = 2 * time.Second

// OwnerHeard waits until the host checks have heard the owner often enough to notice its death. No log line says
// so, and they hear nothing while the machine stalls.
func (s *Scene) OwnerHeard() {
	for began := time.Now(); Ran(began, time.Now()) < Calm; {
		time.Sleep(Calm / 40)
	}
}
