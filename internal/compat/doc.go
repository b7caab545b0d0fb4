// Package compat has only tests. They check that what follows the last release's manual keeps working: the command line,
// the routes, the metrics and the JSON. They also open what each release has stored.
// The packages config, cli and saved have such tests too, whose names begin with TestReleased.
//
// The tables and the files in testdata say what the last release had. Those in testdata/stored never change.
package compat
