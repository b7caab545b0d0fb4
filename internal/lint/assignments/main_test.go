package main

import "fmt"

func Example_check() {
	found, err := check("testdata")
	for _, position := range found {
		fmt.Println(position)
	}
	fmt.Println(err)
	// Output:
	// testdata/cases.go:3:5
	// testdata/cases.go:6:2
	// testdata/cases.go:7:2
	// testdata/cases.go:8:2
	// testdata/cases.go:9:5
	// testdata/cases.go:10:3
	// <nil>
}
