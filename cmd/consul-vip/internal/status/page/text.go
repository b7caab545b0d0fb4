package page

import (
	"strconv"
	"time"

	"github.com/consul-vip/consul-vip/internal/printable"
)

// How many bytes of a text are visible. A page of a thousand addresses must stay small whatever
// somebody has written into Consul.
const (
	longestName = 64   // of an address, a node or a state: a host name has at most as many
	longestText = 300  // of a reason: a usual error is shorter
	longestHint = 2000 // of a longer text, when the mouse points to it
)

// text is a text that anybody may have written.
type text struct {
	Short string
	Whole string // empty: Short is all of it
}

func nameOf(s string) text { return clip(s, longestName) }
func textOf(s string) text { return clip(s, longestText) }

// clip cuts a text and makes it one printable line: a line break would end an event.
func clip(s string, longest int) text {
	if len(s) <= longest {
		return text{Short: printable.Line(s)}
	}
	return text{Short: printable.Line(s[:longest]) + "…", Whole: printable.Line(s[:min(len(s), longestHint)])}
}

// stamp is a time for people, in the time zone of the log.
func stamp(t time.Time) string { return t.Local().Format("2006-01-02 15:04:05") }

// iso is a time for scripts.
func iso(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// seconds is a duration that changes too often for anything shorter.
func seconds(d time.Duration) string { return max(d, 0).Truncate(time.Second).String() }

// count groups the digits of a number: 1,000.
func count(n int) string {
	s := strconv.Itoa(n)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}
