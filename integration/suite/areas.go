package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// parallelTest finds a test that runs beside others. One that it misses only costs some time.
var parallelTest = regexp.MustCompile(`(?m)^func (Test\w+)\(t \*testing\.T\) \{\n(?:\t(?:scene\.N|n)eeds.*\n)*\tt\.Parallel\(\)`)

// labTest is a test in a room.
type labTest struct {
	room, name string
	parallel   bool
}

// findRooms returns the packages in a directory whose tests run in scenes. If area is not empty, it returns that one.
func findRooms(dir, area string) (rooms []string, err error) {
	files, err := filepath.Glob(filepath.Join(dir, "*", "main_test.go"))
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		if bytes.Contains(source, []byte("scene.Main(")) {
			rooms = append(rooms, filepath.Base(filepath.Dir(file)))
		}
	}
	switch {
	case len(rooms) == 0:
		return nil, fmt.Errorf("%s has no tests: run this in the root of the repository", dir)
	case area == "":
		return rooms, nil
	case slices.Contains(rooms, area):
		return []string{area}, nil
	}
	return nil, fmt.Errorf("there is no area %q: the areas are %s", area, strings.Join(rooms, ", "))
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
