package doctor

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/cli/sandbox"
)

// Sandbox is how systemd runs the agent and its programs.
type Sandbox struct {
	sandbox.Limits
	Network bool   // it has CAP_NET_ADMIN and CAP_NET_RAW
	DropIn  string // the file of [dropIn] beside this program; empty if it is not there
	// ConsulType is the Type of consul.service. It is empty unless the agent starts after such a unit.
	ConsulType string
}

// dropIn lets the agent see and signal all processes. Its path is below the installation's prefix.
const dropIn = "share/doc/consul-vip/examples/see-processes.conf"

// Program is what a check or hook runs.
type Program struct {
	Name string // such as `check "haproxy"`
	Text string // its command line, and the beginning of the scripts in it
	// Process is set instead of Text for a check that looks for this process by itself.
	Process string
	Err     error  // why it cannot start, or nil
	File    string // of the program, without symbolic links; empty if unknown
	Private string // that file or one of its directories, if only root may use it
	// StopsKeepalived is set for a check that does so. Text lacks that command, which needs no permission but a replacement.
	StopsKeepalived bool
}

// sandboxed finds the checks and hooks that work in a shell, but not under the unit.
func sandboxed(f *Facts) (findings []Finding) {
	if f.Sandbox == nil || len(f.Programs) == 0 {
		return nil
	}
	for _, p := range f.Programs {
		findings = append(findings, f.Sandbox.examine(p)...)
	}
	return orOK(findings, "the unit hides nothing that a check or hook is known to need")
}

// examine reports what a program cannot do in the sandbox. A script may cope with most of these limits, so they are only
// warnings.
func (s *Sandbox) examine(p Program) (findings []Finding) {
	if p.Process != "" && s.NoProcesses {
		return []Finding{s.blind(fmt.Sprintf("%s looks for %s, but the unit keeps it from other users' processes", p.Name, p.Process))}
	}
	for _, o := range s.Obstacles(p.Text + "\n" + p.File) {
		found, cure := o.Explain()
		finding := Finding{Status: Warning, Found: p.Name + " " + found, Cost: "the agent gets another result than your shell", Fix: cure}
		switch {
		case o.Kind == sandbox.Processes:
			finding = s.blind(finding.Found)
		case o.Subject == p.File:
			finding.Status, finding.Cost = Problem, "it fails each time"
		}
		findings = append(findings, finding)
	}
	if p.Private != "" && s.NoRoot && !s.Hides(p.File) {
		findings = append(findings, Finding{
			Status: Warning, Found: fmt.Sprintf("%s runs as the agent's user, but only root may use %s", p.Name, p.Private),
			Cost: "it fails each time, unless an ACL lets that user in", Fix: "install the program in /usr/local/bin, with mode 755",
		})
	}
	return findings
}

// blind is the finding for a program that needs other users' processes.
func (s *Sandbox) blind(found string) Finding {
	return Finding{
		Status: Problem, Found: found, Cost: "it cannot find or signal the service, so a check fails although the service runs",
		Fix: shell("install", "-D", "-m", "644", "-t", "/etc/systemd/system/consul-vip.service.d", cmp.Or(s.DropIn, "/usr/"+dropIn)) +
			" && systemctl daemon-reload && systemctl restart consul-vip",
	}
}

// consulUnit finds a consul.service that delays the agent's start during an outage, when the agent should serve without
// Consul.
func consulUnit(f *Facts) []Finding {
	switch {
	case f.Sandbox == nil || f.Sandbox.ConsulType == "" || !slices.ContainsFunc(f.Config.VIPs, func(v config.VIP) bool { return v.KeepOnOutage }):
		return nil
	case f.Agent == nil && len(f.Supervisors) == 0 && f.Nomad != nil && f.Nomad.node != "":
		return nil // the package has installed the unit, but Nomad may be meant to run the agent
	case !strings.HasPrefix(f.Sandbox.ConsulType, "notify"):
		return ok("the agent does not wait until consul.service has joined its cluster")
	}
	return []Finding{{
		Status: Warning, Found: fmt.Sprintf("consul.service has Type=%s, so systemd starts the agent only when Consul has joined its cluster", f.Sandbox.ConsulType),
		Cost: "while Consul is starting in an outage, this host serves nothing after a boot, and a restart of the agent takes its addresses down",
		Fix:  "Type=exec", Where: "[Service] of /etc/systemd/system/consul.service.d/type.conf",
	}}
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
