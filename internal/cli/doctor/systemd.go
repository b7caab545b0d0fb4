package doctor

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
)

// Sandbox is what systemd allows the agent and its programs.
type Sandbox struct {
	Network bool   // it has CAP_NET_ADMIN and CAP_NET_RAW
	Sees    bool   // the processes of other users
	Signals bool   // to these processes
	DropIn  string // the file of [dropIn] beside this program; empty if it is not there
}

// dropIn lets the agent see and signal all processes. Its path is below the installation's prefix.
const dropIn = "share/doc/consul-vip/examples/see-processes.conf"

// Program is what a check or hook runs.
type Program struct {
	Name string // such as `check "haproxy"`
	Text string // its command line, and the beginning of the scripts in it
	// Process is set instead of Text for a check that looks for this process by itself.
	Process string
	Err     error // why it cannot start, or nil
}

// The commands that need to see other users' processes, and those that also signal them, if only with signal 0.
var (
	seeing     = regexp.MustCompile("(?m)^(?:[^#\\n]*[\\s/;|&(`])?(pidof|pgrep|ps|pkill|killall|kill)(?:\\s|$)")
	signalling = regexp.MustCompile("(?m)^(?:[^#\\n]*[\\s/;|&(`])?(pkill|killall|kill)(?:\\s|$)")
)

func sandbox(f *Facts) (findings []Finding) {
	if f.Sandbox == nil || len(f.Programs) == 0 {
		return nil
	}
	for _, p := range f.Programs {
		if action := f.Sandbox.denies(p); action != "" {
			findings = append(findings, Finding{
				Status: Problem, Found: fmt.Sprintf("%s %s, but the unit keeps it from other users' processes", p.Name, action),
				Cost: "it cannot find or signal the service, so a check fails although the service runs",
				Fix: shell("install", "-D", "-m", "644", "-t", "/etc/systemd/system/consul-vip.service.d", cmp.Or(f.Sandbox.DropIn, "/usr/"+dropIn)) +
					" && systemctl daemon-reload && systemctl restart consul-vip",
			})
		}
	}
	return orOK(findings, "the unit hides no process that a check or hook looks for")
}

// denies returns what a program does that the sandbox prevents, such as "runs pidof", or "".
func (s *Sandbox) denies(p Program) string {
	var command []string
	switch {
	case !s.Sees && p.Process != "":
		return "looks for " + p.Process
	case !s.Sees:
		command = seeing.FindStringSubmatch(p.Text)
	case !s.Signals:
		command = signalling.FindStringSubmatch(p.Text)
	}
	if command == nil {
		return ""
	}
	return "runs " + command[1]
}

func networkd(f *Facts) (findings []Finding) {
	for _, l := range f.Links {
		switch {
		case l.NetworkFile == "":
		case l.Kept:
			findings = append(findings, ok("systemd-networkd keeps other programs' addresses on %s", l.Name)...)
		default:
			findings = append(findings, Finding{
				Status: Warning, Found: "systemd-networkd removes floating addresses when it reconfigures " + l.Name,
				Cost: "the agent binds them again within milliseconds, but gives up at the fifth time in a minute",
				Fix:  "KeepConfiguration=yes", Where: "[Network] of /etc/systemd/network/" + path.Base(l.NetworkFile) + ".d/keep.conf",
			})
		}
	}
	return findings
}
