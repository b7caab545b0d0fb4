package main

import "slices"

// undivided is the area whose tests run in one process. They share a release and Docker engines, which take long to
// set up. Many boot Nomad or systemd on three hosts, so several processes of them would overload a small machine.
const undivided = "platform"

// smallestBatch is how many tests are worth the seconds in which a process starts its labs.
const smallestBatch = 5

// batch is tests that run one area after the other, each area in a process with labs of its own.
type batch []labTest

// batches divides tests, which are sorted by area, into batches, of which n run at a time and in this order. The long
// batches come first: the undivided area, and the parallel tests, which would all load the machine at once if
// every batch ended with some. The others follow in ever smaller batches, so that all end at about the same time.
func batches(tests []labTest, n int) []batch {
	if n == 1 {
		return []batch{tests}
	}
	all := make([]batch, 1+n/2)
	var serial batch
	parallel := 0
	for _, test := range tests {
		switch {
		case test.area == undivided:
			all[0] = append(all[0], test)
		case test.parallel:
			all[1+parallel%(n/2)] = append(all[1+parallel%(n/2)], test)
			parallel++
		default:
			serial = append(serial, test)
		}
	}
	for len(serial) > 0 {
		size, inArea := max(smallestBatch, len(serial)/(n+1)), len(serial.byArea()[0])
		if inArea < size+smallestBatch {
			size = inArea // another area, or a few tests that are left over, would cost another process
		}
		all, serial = append(all, serial[:size]), serial[size:]
	}
	return slices.DeleteFunc(all, func(b batch) bool { return len(b) == 0 })
}

// byArea divides a batch into what one process can run.
func (b batch) byArea() (parts []batch) {
	for i, test := range b {
		if i == 0 || test.area != b[i-1].area {
			parts = append(parts, nil)
		}
		parts[len(parts)-1] = append(parts[len(parts)-1], test)
	}
	return parts
}

// names returns the names of the tests.
func (b batch) names() (names []string) {
	for _, test := range b {
		names = append(names, test.name)
	}
	return names
}
