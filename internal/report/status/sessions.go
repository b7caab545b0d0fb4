package status

import "regexp"

var (
	// afterSession matches the rest of a line that speaks of a session. Without the first letter, whose case varies, the
	// search is as quick as one for a plain string.
	afterSession = regexp.MustCompile(`ession.*`)
	uuid         = regexp.MustCompile(`([[:xdigit:]]{8})(?:-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}`)
)

// ShortSessions cuts each session ID in a text, or in indented JSON, to eight characters. The whole ID could let its
// reader destroy the session (CVE-2026-19016). IDs are not only in fields: Consul's errors, the URLs of failed requests
// and the reasons that other members have stored quote them too.
func ShortSessions(text string) string {
	return afterSession.ReplaceAllStringFunc(text, func(rest string) string { return uuid.ReplaceAllString(rest, "$1") })
}
