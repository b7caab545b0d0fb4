package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
)

var (
	// containerTests share a release, Docker engines and a Nomad cluster, which take long to set up.
	containerTests = regexp.MustCompile(`^Test(Nomad|JobFiles|Docker|Package)`)
	// parallelTest finds a test that runs beside others. One that it misses only costs some time.
	parallelTest = regexp.MustCompile(`(?m)^func (Test\w+)\(t \*testing\.T\) \{\n(?:\tneeds.*\n)*\tt\.Parallel\(\)`)
)

// smallestBatch is how many tests are worth the seconds in which a process starts its labs.
const smallestBatch = 5

// batches divides tests among processes, of which n run at a time and in this order. The long batches come first: the
// tests with containers, and the parallel ones, which would all load the machine at once if every batch ended with some.
// The others follow in ever smaller batches, so that all processes end at about the same time.
func batches(tests, parallel []string, n int) [][]string {
	if n == 1 {
		return [][]string{tests}
	}
	all := make([][]string, 1+n/2)
	var serial []string
	for _, name := range tests {
		switch i := slices.Index(parallel, name); {
		case containerTests.MatchString(name):
			all[0] = append(all[0], name)
		case i >= 0:
			all[1+i%(n/2)] = append(all[1+i%(n/2)], name)
		default:
			serial = append(serial, name)
		}
	}
	for len(serial) > 0 {
		size := min(len(serial), max(smallestBatch, len(serial)/(n+1)))
		all, serial = append(all, serial[:size]), serial[size:]
	}
	return slices.DeleteFunc(all, func(batch []string) bool { return len(batch) == 0 })
}

// parallelTests returns the tests in a directory that begin with t.Parallel.
func parallelTests(dir string) (names []string, err error) {
	files, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		for _, match := range parallelTest.FindAllSubmatch(source, -1) {
			names = append(names, string(match[1]))
		}
	}
	return names, nil
}
