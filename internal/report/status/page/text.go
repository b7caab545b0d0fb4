package page

import (
	"strconv"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/printable"
	"github.com/consul-vip/consul-vip/internal/report/status"
)

// Visible bytes of a text. A page of a thousand addresses must stay small, whatever Consul contains.
const (
	longestName = 64   // of an address, a node or a state: a host name has at most as many
	longestText = 300  // of a reason: a usual error is shorter
	longestHint = 2000 // of the tooltip of a clipped text
)

// text is untrusted text, clipped for display.
type text struct {
	Short string
	Whole string // empty unless Short is clipped
}

func nameOf(s string) text { return clip(s, longestName) }
func textOf(s string) text { return clip(s, longestText) }

// clip cuts a text and makes it one printable line: a line break would end an event.
func clip(s string, longest int) text {
	s = status.ShortSessions(s)
	if len(s) <= longest {
		return text{Short: printable.Line(s)}
	}
	return text{Short: printable.Line(s[:longest]) + "…", Whole: printable.Line(s[:min(len(s), longestHint)])}
}

// stamp is a time for people, in the time zone of the log.
func stamp(t time.Time) string { return t.Local().Format("2006-01-02 15:04:05") }

// iso is a time for scripts.
func iso(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// seconds formats a duration in whole seconds.
func seconds(d time.Duration) string { return max(d, 0).Truncate(time.Second).String() }

// count groups the digits of a number: 1,000.
func count(n int) string {
	s := strconv.Itoa(n)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}
