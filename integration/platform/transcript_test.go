package platform

// The output that a page shows, compared with what the programs print.

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/integration/scene"
)

// exchange is a command after "$ " in a page, and the output below it.
type exchange struct{ command, shown string }

// transcript returns the exchanges of the next block, whose first command must begin with a text.
func (p *manualPage) transcript(begins string) (all []exchange) {
	p.t.Helper()
	for text := range strings.SplitSeq(strings.TrimPrefix(p.next("$ "+begins), "$ "), "\n$ ") {
		command, shown, _ := strings.Cut(text, "\n")
		all = append(all, exchange{command, shown})
	}
	return all
}

// inTerminal runs the command that follows it in a terminal, to whose width consul-vip fits its tables.
const inTerminal = `TZ=UTC NO_COLOR=1 COLUMNS=120 script --quiet /dev/null --command `

// shows repeats each command until it prints what the page shows. Like a reader, it sees errors but no exit code.
func (r *recipe) shows(transcript []exchange, on ...*scene.System) {
	r.T.Helper()
	for _, b := range on {
		for _, e := range transcript {
			var printed string
			r.AwaitWithin(3*scene.Soon, scene.Expect(fmt.Sprintf("%q on %s to print what the page shows", e.command, b.Host.Name), func() error {
				printed, _ = r.shell(b, inTerminal+strconv.Quote(e.command))
				return compareOutput(e.shown, printed)
			}))
			r.T.Logf("%s$ %s\n%s", b.Host.Name, e.command, printed)
		}
	}
}

const duration = `<?\b\d[\d.]*m?s\b`

// varying are the kinds of values that differ from run to run. Each stands for any other of its kind.
var varying = []struct {
	kind  string
	value *regexp.Regexp
}{
	{"time", regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:]{8}Z`)},
	// history has a dash under DOWN if no host has seen both ends of the gap, as when Consul was slow.
	{"failed check and its gap", regexp.MustCompile(`\bfailed-check +(-|` + duration + `)`)},
	{"duration", regexp.MustCompile(duration)},
	{"id", regexp.MustCompile(`\b[0-9a-f]{8}-[0-9a-f-]{27}\b`)},
	{"mac", regexp.MustCompile(`\b[0-9a-f]{2}(:[0-9a-f]{2}){5}\b`)},
	{"host", regexp.MustCompile(`\bh[1-3]\b`)},
	{"own address", regexp.MustCompile(`\b10\.77\.0\.1[1-3]\b`)},
	{"role", regexp.MustCompile(`\b(leader|follower)\b`)},
	{"first check to notice a crash", regexp.MustCompile(`check (answers: connect: connection refused|registered: ).*`)},
}

// steadyLines returns the lines of an output without the varying values, and without the padding of columns.
func steadyLines(output string) (lines []string) {
	for _, v := range varying {
		output = v.value.ReplaceAllString(output, "<"+v.kind+">")
	}
	for line := range strings.Lines(output) {
		lines = append(lines, strings.Join(strings.Fields(line), " "))
	}
	return lines
}

// compareOutput fails unless all shown lines were printed, in their order. A page may leave lines out, and shorten a line with "...".
func compareOutput(shown, printed string) error {
	rest := steadyLines(printed)
	for _, line := range steadyLines(shown) {
		pattern := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(line), `\.\.\.`, ".*") + "$")
		i := slices.IndexFunc(rest, pattern.MatchString)
		if i < 0 {
			return fmt.Errorf("no line %q in:\n%s", line, printed)
		}
		rest = rest[i+1:]
	}
	return nil
}

func TestCompareOutput(t *testing.T) {
	const printed = "ADDRESS      STATE  NODE  DOWN\n10.77.0.100  held   h2    1.5s\n"
	for shown, same := range map[string]bool{
		printed:                      true,
		"10.77.0.100 held h1 <1ms":   true,
		"...\n10.77.0.100 held ...":  true,
		"10.77.0.100 free h2 1.5s":   false,
		"10.77.0.101 held h2 1.5s":   false,
		"10.77.0.100 held 1.5s h2":   false,
		"ADDRESS STATE NODE":         false,
		"... held ...\nADDRESS ...":  false,
		"... held ...\n... held ...": false,
	} {
		assert.Equal(t, same, compareOutput(shown, printed) == nil, shown)
	}
}

func TestCompareOutputAcceptsAGapThatNobodyMeasured(t *testing.T) {
	const shown = "h1  h2  failed-check  <1ms  check answers: timeout"
	for printed, same := range map[string]bool{
		"h2  h3  failed-check  12ms  check answers: timeout": true,
		"h2  h3  failed-check  -     check answers: timeout": true,
		"h2  h3  failed-check        check answers: timeout": false,
		"h2  h3  dead-host     -     check answers: timeout": false,
		"-   h3  failed-check  -     check answers: timeout": false,
	} {
		assert.Equal(t, same, compareOutput(shown, printed) == nil, printed)
	}
}
