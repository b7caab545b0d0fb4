package doctor

import (
	"io/fs"
	"syscall"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/internal/cli/sandbox"
)

func TestSandbox(t *testing.T) {
	has := func(l sandbox.Limits, p Program) func(*Facts) {
		return func(f *Facts) { f.Sandbox, f.Programs = &Sandbox{Limits: l}, []Program{p} }
	}
	runs := func(l sandbox.Limits, text string) func(*Facts) { return has(l, Program{Text: text}) }
	shipped, visible := sandbox.Shipped(), sandbox.Limits{NoSignals: true}
	expect(t, "sandbox", map[string]situation{
		"pidof":         {runs(shipped, "/usr/bin/pidof haproxy"), Problem, "see-processes.conf"},
		"in a script":   {runs(shipped, "/check.sh\n#!/bin/sh\nn=$(pgrep -c nginx)\n"), Problem, "runs pgrep"},
		"in a comment":  {runs(shipped, "/check.sh\n#!/bin/sh\n# was: pidof nginx\ncurl https://x/apps\n"), OK, ""},
		"visible":       {runs(visible, "pidof haproxy"), OK, ""},
		"only visible":  {runs(visible, "killall -0 haproxy"), Problem, "runs killall"},
		"the drop-in":   {runs(sandbox.Limits{}, "killall -0 haproxy"), OK, ""},
		"another thing": {runs(shipped, "ping -c1 gateway"), OK, ""},
		"a flag":        {runs(shipped, "test ! -e /tmp/maintenance"), Warning, "uses /tmp/maintenance"},
		"a port":        {runs(shipped, "lsof -i :6443"), Warning, "tcp check"},
		"a container":   {runs(shipped, "docker exec proxy killall -0 haproxy"), Warning, "Docker's socket"},
		"a link":        {has(shipped, Program{Text: "promote", File: "/root/promote.sh"}), Problem, "to /usr/local/bin"},
		"only for root": {has(shipped, Program{File: "/opt/a/b", Private: "/opt/a"}), Warning, "only root may use /opt/a\n"},
		"run by root":   {has(visible, Program{File: "/root/b", Private: "/root"}), OK, ""},
	})
}

func TestConsulUnit(t *testing.T) {
	keeps := func(consulType string) func(*Facts) {
		return func(f *Facts) { f.Sandbox, f.Config.VIPs[0].KeepOnOutage = &Sandbox{ConsulType: consulType}, true }
	}
	expect(t, "consul-unit", map[string]situation{"notify": {keeps("notify"), Warning, "Type=exec\n"}, "exec": {keeps("exec"), OK, ""}})
	f := healthy()
	f.Sandbox = &Sandbox{ConsulType: "notify"}
	assert.Empty(t, consulUnit(f), "without keep, the agent needs Consul anyway")
	keeps("notify")(f)
	f.Nomad = &Nomad{node: "h1"}
	assert.Empty(t, consulUnit(f), "on a client of Nomad, before the job runs")
	f.Supervisors = []Supervisor{{Name: "systemd"}}
	assert.NotEmpty(t, consulUnit(f), "the unit is in use")
}

func TestParseUnit(t *testing.T) {
	assert.Nil(t, parseUnit(assignments("LoadState=not-found\n")))
	assert.Nil(t, parseUnit(assignments("System has not been booted with systemd")))
	const unit = "LoadState=loaded\nCapabilityBoundingSet=cap_net_admin cap_net_raw\nProtectProc=invisible\n"
	type allowed struct{ network, processes bool }
	for properties, want := range map[string]allowed{
		"DynamicUser=yes": {},
		"User=":           {true, true},
		"User=vip\nAmbientCapabilities=cap_net_admin cap_net_raw": {network: true},
	} {
		s := parseUnit(assignments(unit + properties))
		assert.Equal(t, want, allowed{s.Network, !s.NoProcesses}, properties)
	}
}

func TestOnlyForRoot(t *testing.T) {
	file := func(mode fs.FileMode, group uint32) *fstest.MapFile {
		return &fstest.MapFile{Mode: mode, Sys: &syscall.Stat_t{Gid: group}}
	}
	root := fstest.MapFS{"a": file(0o755, 0), "b": file(0o750, 0), "c": file(0o750, 7), "d": file(fs.ModeDir|0o700, 7), "d/e": file(0o755, 0)}
	for name, want := range map[string]string{"/a": "", "/b": "/b", "/c": "", "/d/e": "/d"} {
		assert.Equal(t, want, onlyForRoot(root, name), name)
	}
}
