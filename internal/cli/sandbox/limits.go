package sandbox

import (
	"path"
	"slices"
	"strings"
)

// Limits are what a unit denies the agent's programs. The zero value denies nothing.
type Limits struct {
	NoProcesses bool // those of other users are invisible
	NoSignals   bool // to these processes
	NoOpenFiles bool // of these processes
	NoDocker    bool
	NoRoot      bool

	closed   []string // directories that cannot be entered
	replaced []string // directories that are empty, except for mounts
	mounts   []string
}

// Shipped returns the limits of examples/consul-vip.service.
func Shipped() Limits {
	return Unit{"DynamicUser": "yes", "ProtectHome": "yes", "ProtectProc": "invisible"}.Limits()
}

// Hides reports whether programs cannot reach the host's file with a clean, absolute name.
func (l Limits) Hides(name string) bool {
	return within(name, l.closed) || (within(name, l.replaced) && !within(name, l.mounts))
}

func within(name string, dirs []string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return strings.HasPrefix(name+"/", dir+"/") })
}

// Properties are those that a Unit needs.
const Properties = "User,Group,SupplementaryGroups,DynamicUser,AmbientCapabilities,CapabilityBoundingSet," +
	"ProtectProc,ProtectHome,PrivateTmp,InaccessiblePaths,BindPaths,BindReadOnlyPaths"

// Unit has the properties of a service, as `systemctl show` prints them. systemd.exec(5) explains them.
type Unit map[string]string

// Limits returns what the unit denies.
func (u Unit) Limits() Limits {
	l := Limits{
		NoProcesses: !u.root() && u["ProtectProc"] != "" && u["ProtectProc"] != "default", // it came with systemd 247
		NoSignals:   !u.Grants("cap_kill"),
		NoOpenFiles: !u.Grants("cap_sys_ptrace"),
		NoDocker:    !u.root() && u["Group"] != "docker" && !u.Lists("SupplementaryGroups", "docker"),
		NoRoot:      !u.root(),
		closed:      u.paths("InaccessiblePaths"),
		mounts:      append(u.paths("BindPaths"), u.paths("BindReadOnlyPaths")...),
	}
	homes := []string{"/home", "/root", "/run/user"}
	switch u["ProtectHome"] {
	case "yes":
		l.closed = append(l.closed, homes...)
	case "tmpfs":
		l.replaced = homes
	}
	if u["PrivateTmp"] == "yes" || u["DynamicUser"] == "yes" {
		l.replaced = append(l.replaced, "/tmp", "/var/tmp")
	}
	return l
}

// Grants reports whether the unit's programs have a capability, such as "cap_kill".
func (u Unit) Grants(capability string) bool {
	return u.Lists("CapabilityBoundingSet", capability) && (u.root() || u.Lists("AmbientCapabilities", capability))
}

// Lists reports whether a property has a word.
func (u Unit) Lists(property, word string) bool {
	return slices.Contains(strings.Fields(u[property]), word)
}

func (u Unit) root() bool {
	return u["User"] == "root" || u["User"] == "0" || (u["User"] == "" && u["DynamicUser"] != "yes")
}

// paths reads a list of PATH or of SOURCE:PATH:OPTIONS.
func (u Unit) paths(property string) (list []string) {
	for entry := range strings.FieldsSeq(u[property]) {
		parts := strings.Split(strings.TrimLeft(entry, "-+"), ":")
		list = append(list, path.Clean(parts[min(1, len(parts)-1)]))
	}
	return list
}
