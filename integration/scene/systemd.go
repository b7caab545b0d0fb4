package scene

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

const (
	// Unit is the name of the shipped unit.
	Unit = "consul-vip.service"
	// UnitFile is its path from an area.
	UnitFile = "../../examples/consul-vip.service"
)

// System is a host with systemd and the unit.
type System struct {
	*lab.System
	Scene *Scene
	Host  *lab.Host
	Dir   string // of the configuration
}

// BootShipped boots a host that runs the unit exactly as it is shipped, with a configuration and these drop-ins of the
// examples. The unit's state directory outlasts the boot.
func (s *Scene) BootShipped(h *lab.Host, hcl string, dropIns ...string) *System {
	s.T.Helper()
	b := &System{Scene: s, Host: h, Dir: filepath.Join(h.Dir, s.Name)}
	b.Configure(hcl)
	file, err := filepath.Abs(UnitFile)
	s.NoError(err)
	disk := b.Dir + "-disk"
	s.NoError(os.MkdirAll(disk, 0o700))
	files := map[string]string{
		"/usr/local/bin/consul-vip": s.ConsulVIP, "/etc/consul-vip": b.Dir, "/etc/systemd/system/" + Unit: file, "/var/lib/private/": disk,
	}
	for _, name := range dropIns {
		files["/etc/systemd/system/"+Unit+".d/"+name] = filepath.Join(filepath.Dir(file), name)
	}
	b.Boot(files, Unit)
	return b
}

// Boot starts systemd with these files and enabled units.
func (b *System) Boot(files map[string]string, enabled ...string) {
	b.Scene.T.Helper()
	boot := b.Host.Boot
	if _, hasNomad := files["/usr/bin/nomad"]; hasNomad && !Older(VersionOf(b.Scene.T, lab.Nomad), "1.7") {
		boot = b.Host.BootWithControllers
	}
	var err error
	b.System, err = boot(b.Scene.T.Context(), files, enabled...)
	b.Scene.NoError(err)
	b.Scene.T.Cleanup(func() {
		if b.Scene.T.Failed() {
			b.reportJournal()
		}
		b.Scene.NoError(b.Close())
	})
	b.Scene.LogOf("systemd", b.Process)
}

// reportJournal adds the unit's journal to the report. It ends with the system, which may have lost its power already.
func (b *System) reportJournal() {
	ctx, cancel := context.WithTimeout(context.Background(), Soon)
	defer cancel()
	if journal, err := b.Run(ctx, "journalctl", "--output=short-precise", "--unit="+Unit); err == nil {
		b.Scene.Logs = append(b.Scene.Logs, func() string { return "journal on " + b.Host.Name + ":\n" + journal })
	}
}

// Configure writes the configuration. The log is text, as by default.
func (b *System) Configure(hcl string) {
	b.Scene.T.Helper()
	hcl = strings.Replace(hcl, "log_json = true\n", "", 1)
	b.Scene.NoError(os.MkdirAll(b.Dir, 0o755))
	b.Scene.NoError(os.WriteFile(filepath.Join(b.Dir, "vip.hcl"), []byte(hcl), 0o644))
}

// Does runs a program that must succeed.
func (b *System) Does(args ...string) string {
	b.Scene.T.Helper()
	out, err := b.Run(b.Scene.T.Context(), args...)
	b.Scene.NoError(err)
	return out
}

// Restart restarts the unit.
func (b *System) Restart() {
	b.Scene.T.Helper()
	b.Does("systemctl", "restart", Unit)
}

// Adopts is [Checks.Adopts] for the unit. It tells a late systemd from a late program.
func (b *System) Adopts(replace func(), adopted Condition) {
	b.Scene.T.Helper()
	b.Scene.Adopts(replace, Expect(adopted.Expected, func() error {
		err := adopted.Seen()
		if err == nil {
			return nil
		}
		took := lastPause(b.Does("journalctl", "--output=short-unix", "--unit="+Unit))
		if took > RestartWithin {
			b.Scene.StartedLate(took, RestartWithin)
		}
		return fmt.Errorf("a start after %v, the warnings %q and %w", took, b.Journal("warning"), err)
	}))
}

// lastPause returns how long after the end of a process systemd has started the latest one, or 0 if none runs.
func lastPause(journal string) (pause time.Duration) {
	var ended time.Duration
	for line := range strings.Lines(journal) {
		stamp, _, _ := strings.Cut(line, " ")
		at, _ := time.ParseDuration(stamp + "s") // the lines below have one
		switch {
		case strings.Contains(line, "Main process exited"), strings.Contains(line, "Deactivated successfully"):
			ended, pause = at, 0
		case strings.Contains(line, "consul-vip started") && ended != 0:
			pause = at - ended
		}
	}
	return pause
}

// MainPID is the process of the unit, as the system counts.
func (b *System) MainPID() string {
	return strings.TrimSpace(b.Does("systemctl", "show", "--value", "--property=MainPID", Unit))
}

// Logs is met when the journal has a line of the unit.
func (b *System) Logs(text string) Condition {
	return Expect("the journal to have "+text, func() error {
		if out := b.Journal("debug"); !strings.Contains(out, text) {
			return errors.New(out)
		}
		return nil
	})
}

// Journal returns the lines of the unit that have at least this priority.
func (b *System) Journal(priority string) string {
	b.Scene.T.Helper()
	return b.Does("journalctl", "--output=cat", "--priority="+priority, "--unit="+Unit)
}
