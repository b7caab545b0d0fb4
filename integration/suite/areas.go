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

// testFunc finds a test, and whether it begins with t.Parallel. A t.Parallel that it misses only costs some time.
var testFunc = regexp.MustCompile(`(?m)^func (Test\w*)\((?:t \*testing\.T\) \{\n(?:\t(?:scene\.N|n)eeds.*\n)*\t(t\.Parallel))?`)

// labTest is a test in an area.
type labTest struct {
	area, name string
	parallel   bool
}

// findAreas returns the packages in a directory whose tests run in scenes. If area is not empty, it returns that one.
func findAreas(dir, area string) (areas []string, err error) {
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
			areas = append(areas, filepath.Base(filepath.Dir(file)))
		}
	}
	switch {
	case len(areas) == 0:
		return nil, fmt.Errorf("%s has no tests: run this in the root of the repository", dir)
	case area == "":
		return areas, nil
	case slices.Contains(areas, area):
		return []string{area}, nil
	}
	return nil, fmt.Errorf("there is no area %q: the areas are %s", area, strings.Join(areas, ", "))
}

// findTests returns the tests of some areas in a directory, by area.
func findTests(dir string, areas []string) (tests []labTest, err error) {
	for _, area := range areas {
		files, err := filepath.Glob(filepath.Join(dir, area, "*_test.go"))
		if err != nil {
			return nil, err
		}
		for _, file := range files {
			source, err := os.ReadFile(file)
			if err != nil {
				return nil, err
			}
			for _, match := range testFunc.FindAllStringSubmatch(string(source), -1) {
				if match[1] != "TestMain" {
					tests = append(tests, labTest{area, match[1], match[2] != ""})
				}
			}
		}
	}
	return tests, nil
}
