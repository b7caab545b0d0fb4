package availability

import "fmt"

// A Share counts faults, and those that needed an excuse: an address that a fit member could have served was down or
// moved, and only a limit of the product allowed that.
type Share struct{ Faults, Excused int }

// Add counts a fault.
func (s *Share) Add(excused bool) {
	s.Faults++
	if excused {
		s.Excused++
	}
}

func (s Share) String() string {
	judged := s.Faults - s.Excused
	return fmt.Sprintf("%d of %d faults (%d %%)", judged, s.Faults, 100*judged/max(s.Faults, 1))
}
