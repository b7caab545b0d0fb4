package sandbox

import (
	"regexp"
	"strings"
)

// ExitInstead is the cure for a check that stops keepalived.
const ExitInstead = "write exit 1 instead of that command"

const (
	// arguments matches the rest of a command, up to a redirection or the next command.
	arguments = `[^|;&>\n]*`
	// theDaemon matches keepalived's process, unit or PID file, but not its directory or a longer name.
	theDaemon = `\bkeepalived(?:\.service|\.pid)?(?:$|[^\w./\n-])`
)

var (
	stopping = regexp.MustCompile(`(?m)` + start + `(?:sudo(?: +-\S+)* +\S*)?(?:` + strings.Join([]string{
		`(?:systemctl|supervisorctl|docker|podman)(?: +-\S+)* +(?:stop|restart|kill|disable +--now) ` + arguments + theDaemon,
		`(?:(?:rc-)?service +|init\.d/)keepalived +(?:stop|restart)\b`,
		`(?:killall|pkill|kill) ` + arguments + theDaemon,
		`(?:ps|pidof|pgrep) [^;&\n]*` + theDaemon + `[^;&\n]*xargs(?: +-\S+)* +kill\b` + arguments,
	}, "|") + `)`)
	// survivable matches the signals that only test keepalived, reload it, or make it write its state.
	survivable = regexp.MustCompile(`(?: -| -s *|--signal[ =])(?:0|1|(?:SIG)?(?:HUP|USR[12]))\b|--signum`)
)

// StopsKeepalived reports whether a check's command line or script stops keepalived. Many scripts move an address in that
// way, and exit with 0. No privilege makes that work, so rest is the text without these commands, for [Limits.Obstacles].
func StopsKeepalived(text string) (rest string, stops bool) {
	rest = stopping.ReplaceAllStringFunc(comments.ReplaceAllString(text, ""), func(call string) string {
		if survivable.MatchString(call) {
			return call
		}
		stops = true
		return call[:1] + ";" // the first character may end the line before
	})
	return rest, stops
}
