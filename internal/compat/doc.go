// Package compat has only tests. They check that a program written against the last release
// keeps working: the exported Go API, the command line, the routes, the metrics, the JSON, and
// the sentences that hosts read from each other.
// `make compat` runs them, with those of the exit codes and the released configurations.
//
// The tables and the files in testdata say what the release had. Add to them after a release,
// and never remove anything. The tests import no internal package of the program, so that those
// are free to move.
package compat
