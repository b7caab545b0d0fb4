package doctor

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/cli/sandbox"
	"github.com/consul-vip/consul-vip/internal/system/command"
	"github.com/consul-vip/consul-vip/internal/system/daemon"
)

const systemctlTimeout = 5 * time.Second

// unitSandbox returns the sandbox of the installed unit, or nil if there is none.
func unitSandbox(ctx context.Context) *Sandbox {
	ctx, cancel := context.WithTimeout(ctx, systemctlTimeout)
	defer cancel()
	s := parseUnit(show(ctx, "consul-vip.service", "LoadState,"+sandbox.Properties))
	if s == nil {
		return nil
	}
	s.DropIn = installedDropIn()
	if show(ctx, "consul-vip.service", "After").Lists("After", "consul.service") {
		s.ConsulType = show(ctx, "consul.service", "Type")["Type"]
	}
	return s
}

// show returns properties of a unit with its drop-ins. It has none of them if systemd does not answer.
func show(ctx context.Context, unit, properties string) sandbox.Unit {
	return assignments(command.Run(ctx, []string{"systemctl", "show", unit, "--property=" + properties}, nil).Output)
}

func installedDropIn() string {
	program, _ := os.Executable() // PREFIX/bin/consul-vip
	file := path.Join(program, "../..", dropIn)
	if _, err := os.Stat(file); err != nil {
		return ""
	}
	return file
}

// parseUnit returns the sandbox of a unit, or nil if the unit is not installed.
func parseUnit(unit sandbox.Unit) *Sandbox {
	if unit["LoadState"] != "loaded" {
		return nil
	}
	return &Sandbox{Limits: unit.Limits(), Network: unit.Grants("cap_net_admin") && unit.Grants("cap_net_raw")}
}

// ownSandbox returns the sandbox of this process, or nil unless systemd has started it as another user than root.
// It has only the limits on processes.
func ownSandbox() *Sandbox {
	if os.Getenv("INVOCATION_ID") == "" || os.Geteuid() == 0 {
		return nil
	}
	_, hidden := os.ReadFile("/proc/1/comm")
	limits := sandbox.Limits{NoProcesses: hidden != nil, NoSignals: daemon.CheckCapabilities(daemon.Kill) != nil}
	return &Sandbox{Limits: limits, Network: true, DropIn: installedDropIn()}
}

// assignments returns the last value of each key in lines of the form KEY=VALUE.
func assignments(text string) map[string]string {
	values := map[string]string{}
	for line := range strings.Lines(text) {
		if key, value, found := strings.Cut(line, "="); found {
			values[strings.TrimSpace(key)] = strings.Trim(value, " \t\r\n\"")
		}
	}
	return values
}

// readNetworkd returns the file by which systemd-networkd configures an interface, and whether that or a drop-in
// makes it keep other programs' addresses.
func readNetworkd(root fs.FS, ifindex int) (file string, kept bool) {
	read := func(name string) map[string]string {
		text, _ := fs.ReadFile(root, strings.TrimPrefix(name, "/")) // a missing file sets nothing
		return assignments(string(text))
	}
	file = read(fmt.Sprint("run/systemd/netif/links/", ifindex))["NETWORK_FILE"]
	if file == "" {
		return "", false
	}
	files := []string{file}
	for _, dir := range []string{"usr/lib", "run", "etc"} {
		dropIns, _ := fs.Glob(root, path.Join(dir, "systemd/network", path.Base(file)+".d/*.conf"))
		files = append(files, dropIns...)
	}
	for _, name := range files {
		if value, set := read(name)["KeepConfiguration"]; set {
			kept = slices.Contains([]string{"yes", "true", "on", "1"}, value)
		}
	}
	return file, kept
}

// hostFiles returns the files as this process sees them.
func hostFiles() sandbox.Files {
	dir, _ := os.Getwd() // if it fails, relative names begin at the root
	return sandbox.Files{Root: os.DirFS("/"), Dir: dir, Path: filepath.SplitList(os.Getenv("PATH"))}
}

func readPrograms(cfg *config.Config) (programs []Program) {
	files := hostFiles()
	add := func(kind, name string, args []string) {
		if len(args) == 0 {
			return
		}
		text := shell(args...) + strings.Join(files.Scripts(args), "")
		p := Program{Name: fmt.Sprintf("%s %q", kind, name), Text: text, Err: files.Verify(args)}
		if kind == "check" {
			p.Text, p.StopsKeepalived = sandbox.StopsKeepalived(text)
		}
		program, _ := files.Find(args[0])
		if file, err := filepath.EvalSymlinks(program); err == nil && path.IsAbs(file) {
			p.File, p.Private = file, onlyForRoot(files.Root, file)
		}
		programs = append(programs, p)
	}
	for _, c := range cfg.Required() {
		add("check", c.Name, c.Command)
		if c.Process != "" {
			programs = append(programs, Program{Name: fmt.Sprintf("check %q", c.Name), Process: c.Process})
		}
	}
	for _, h := range cfg.Hooks {
		add("hook", h.Name, h.Command)
	}
	return programs
}

// onlyForRoot returns the last part of an absolute path that no other user may run or enter, or an empty string.
func onlyForRoot(root fs.FS, name string) string {
	for ; name != "/"; name = path.Dir(name) {
		info, err := fs.Stat(root, name[1:])
		if err != nil || info.Mode()&0o001 != 0 {
			continue
		}
		if owner, ok := info.Sys().(*syscall.Stat_t); ok && owner.Uid == 0 && (owner.Gid == 0 || info.Mode()&0o010 == 0) {
			return name
		}
	}
	return ""
}
