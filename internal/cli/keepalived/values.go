package keepalived

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/consul-vip/consul-vip/config"
)

// interfaceName checks that Linux accepts a name (IFNAMSIZ), and that it is no placeholder.
func interfaceName(name string) (string, error) {
	odd := strings.ContainsFunc(name, func(r rune) bool {
		return strings.ContainsRune(`/:$<>"'`, r) || unicode.IsSpace(r) || !unicode.IsPrint(r)
	})
	if name == "" || len(name) > 15 || name == "." || name == ".." || odd || alteredByHCL(name) {
		return "", fmt.Errorf("%q is not the name of an interface", name)
	}
	return name, nil
}

// number reads the argument of a directive.
func number(d *directive, least, most int) (int, error) {
	n, err := strconv.Atoi(d.argument())
	if err != nil || n < least || n > most {
		return 0, fmt.Errorf("%s: %q is not a number from %d to %d", d.keyword(), d.argument(), least, most)
	}
	return n, nil
}

// integer matches the start of a word as strtol(3) reads it. keepalived logs the rest of most numbers, such as
// a semicolon or a unit, and ignores it. It does not read a priority or a preempt_delay in that way.
var integer = regexp.MustCompile(`^[+-]?[0-9]+`)

// lenient returns a directive without the characters that follow its number, and warns of them.
func (c *comment) lenient(d *directive) *directive {
	digits := integer.FindString(d.argument())
	if _, err := strconv.ParseFloat(d.argument(), 64); err == nil || digits == "" {
		return d
	}
	c.warn(d, "keepalived ignores the characters after the number, so it is read as %s", digits)
	return &directive{at: d.at, words: []string{d.keyword(), digits}}
}

// maxDuration is the maximum of all durations that an import sets.
const maxDuration = time.Hour

// seconds reads the argument of a directive as a duration.
func seconds(notes *comment, d *directive) (time.Duration, error) {
	s, err := strconv.ParseFloat(d.argument(), 64)
	if err != nil || s < 0 || math.IsNaN(s) {
		return 0, fmt.Errorf("%s: %q is not a number of seconds", d.keyword(), d.argument())
	}
	if s > maxDuration.Seconds() {
		notes.warn(d, "it becomes one hour, the maximum")
		return maxDuration, nil
	}
	return time.Duration(s * float64(time.Second)).Round(time.Millisecond), nil
}

// refresh reads how often a master repeats its announcements. It returns 0 for the default.
func refresh(notes *comment, d *directive) (time.Duration, error) {
	interval, err := seconds(notes, notes.lenient(d))
	if interval == 0 {
		notes.warn(d, "periodic announcements cannot be turned off, so the default interval applies")
		return 0, err
	}
	return max(interval, time.Second), nil
}

// names counts the uses of each name for one kind of block.
type names map[string]int

// maxName is the length to which a name is cut, before the suffix that makes it unique.
const maxName = 56

// unique returns an unused name of letters, digits, dots, dashes and underscores.
func (n names) unique(name string) string {
	name = strings.Map(func(r rune) rune {
		if r < unicode.MaxASCII && (unicode.IsLetter(r) || unicode.IsDigit(r)) || strings.ContainsRune("._-", r) {
			return r
		}
		return '-'
	}, name)
	name = name[:min(len(name), maxName)]
	if !config.IsGroupName(name) { // the strictest rule for names
		name = "vrrp-" + name
	}
	unique := name
	for n[unique] > 0 {
		n[name]++
		unique = fmt.Sprintf("%s-%d", name, n[name])
	}
	n[unique]++
	return unique
}
