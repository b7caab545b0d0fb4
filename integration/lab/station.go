package lab

// stationNumber is the number of the first station, beyond those of all other hosts.
const stationNumber = 70

// AddStation connects another machine to the segment of the floating addresses. It runs nothing,
// and has no gateway. Each station of a lab needs another number, from 0.
func (l *Lab) AddStation(name string, number byte) (*Host, error) {
	return l.segment.addHost(name, stationNumber+number, attachment{service: true})
}
