// Package sandbox finds what a check or hook cannot do under the agent, mostly because of its systemd unit. It reads
// command lines and scripts, for both import and doctor, and runs nothing.
package sandbox

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
)

// Kind is what a program needs and does not get.
type Kind int

// The kinds of obstacles.
const (
	Processes Kind = iota // to see or signal those of other users
	OpenFiles             // of other users' processes
	Docker                // the socket of its daemon
	Root                  // to be or become that user
	Path                  // a file in a hidden directory
)

// Obstacle is one thing that fails in the sandbox.
type Obstacle struct {
	Kind    Kind
	Subject string // the command or the path
}

// Explain returns what goes wrong, with the check or hook as the omitted subject, and what to do about it.
func (o Obstacle) Explain() (found, cure string) {
	runs := func(but string) string { return fmt.Sprintf("runs %s, but %s", o.Subject, but) }
	switch o.Kind {
	case Processes:
		return runs("the unit keeps it from other users' processes"), SeeProcesses
	case OpenFiles:
		return runs("the unit hides which files and sockets other users' processes have open"), "use a tcp check to test a port"
	case Docker:
		return runs("the agent's user may not open Docker's socket"),
			"use an http or tcp check, or set SupplementaryGroups=docker in a drop-in, which gives the agent the power of root"
	case Root:
		return runs("it needs root, and programs run as the agent's user"), "set User=root in a drop-in, and call the program without sudo or su"
	default:
		return fmt.Sprintf("uses %s, but the unit hides that place", o.Subject),
			"move a program to /usr/local/bin, a file that it reads to /etc or /run, and one that it writes to /run/consul-vip"
	}
}

// SeeProcesses is the cure for [Processes] on a host with the package.
const SeeProcesses = "use an http or tcp check, or copy /usr/share/doc/consul-vip/examples/see-processes.conf to " +
	"/etc/systemd/system/consul-vip.service.d/"

// Obstacles returns what fails in a command line, which is the first line of text, and in the scripts that follow it.
func (l Limits) Obstacles(text string) (found []Obstacle) {
	text = comments.ReplaceAllString(text, "")
	local := elsewhere.ReplaceAllString(text, "$1")
	for _, rule := range []struct {
		kind     Kind
		applies  bool
		commands *regexp.Regexp
		in       string
	}{
		{Processes, l.NoProcesses, seeing, local},
		{Processes, l.NoSignals && !l.NoProcesses, signalling, local},
		{OpenFiles, l.NoOpenFiles, inspecting, local},
		{Docker, l.NoDocker, usingDocker, text},
		{Root, l.NoRoot, privileged, local},
		{Root, l.NoRoot, usingEngine, text},
	} {
		if call := firstCall(rule.commands, rule.in); rule.applies && call != "" {
			found = append(found, Obstacle{rule.kind, call})
		}
	}
	for _, p := range paths(local) {
		if l.Hides(p) {
			found = append(found, Obstacle{Path, p})
		}
	}
	return found
}

const (
	// start precedes the name of a command.
	start = `(?:^|[\s/;|&(` + "`" + `]|-\w*c\s+['"])`
	// engineVerb follows the name of a container engine if that is a command, and not the name of a service.
	engineVerb  = ` +(?:compose|container|exec|info|inspect|kill|logs|node|pods|ps|restart|run|service|start|stop|top|up|down|version)`
	docker      = `docker(?:-compose)?` + engineVerb
	otherEngine = `(?:podman|nerdctl|crictl)` + engineVerb
)

var (
	seeing      = command(`pidof|pgrep|ps|pkill|killall|kill`)
	signalling  = command(`pkill|killall|kill`) // if only with signal 0
	inspecting  = command(`lsof|fuser|(?:ss|netstat)(?: +-\S+)* +(?:-[a-z46]*p[a-z46]*|--processes|--programs?)`)
	usingDocker = command(docker)
	usingEngine = command(otherEngine)
	privileged  = command(`sudo|su|runuser|(?:systemctl(?: +-\S+)*|service +\S+) +(?:start|stop|restart|reload)`)

	comments = regexp.MustCompile(`(?m)(?:^|[ \t])#(?:[^!\n].*)?$`)
	// elsewhere matches a command whose arguments concern a container or another host.
	elsewhere = regexp.MustCompile(`(` + start + `)(?:` + docker + `|` + otherEngine + `|kubectl +exec|ssh +\w+)\b(?:'[^'\n]*'|"[^"\n]*"|[^|;&\n'"])*`)
	// scratch matches a temporary directory, and a name in it that no other program can know.
	scratch = regexp.MustCompile(`^(?:/var)?/tmp(?:$|/.*(?:XXX|\$\$))`)
	// absolute matches a path that is a word, the value of an option, the target of a redirection or a socket's address.
	absolute = regexp.MustCompile(`(?i)(?:^|[\s'"=<>(;|&@!` + "`" + `]|(?:unix[\w-]*|file):)(/[^\s'"<>();|&,` + "`" + `]+)`)
)

// command matches a call of one of the commands, which are separated by |, and the character that ends it.
func command(names string) *regexp.Regexp {
	return regexp.MustCompile(start + `(` + names + `)($|[\s|;&<>)'"` + "`])")
}

// firstCall returns the first of the commands that a text calls, or "". None of them is of use without an argument or a
// pipe, so a single word before other punctuation is only the end of a message.
func firstCall(commands *regexp.Regexp, text string) string {
	for _, match := range commands.FindAllStringSubmatch(text, -1) {
		if call, end := match[1], match[2]; strings.Contains(call, " ") || end == "|" || strings.TrimSpace(end) == "" {
			return call
		}
	}
	return ""
}

// paths returns the absolute paths in a text, each once. A script's scratch files do not count, because a private
// directory serves them as well.
func paths(text string) (all []string) {
	line, scripts, _ := strings.Cut(text, "\n")
	for _, match := range absolute.FindAllStringSubmatch(line, -1) {
		all = append(all, path.Clean(match[1]))
	}
	for _, match := range absolute.FindAllStringSubmatch(scripts, -1) {
		if p := path.Clean(match[1]); !scratch.MatchString(p) {
			all = append(all, p)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}
