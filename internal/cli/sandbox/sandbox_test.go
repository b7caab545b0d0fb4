package sandbox

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestObstacles(t *testing.T) {
	for text, want := range map[string][]Obstacle{
		"/root/promote.sh":                            {{Path, "/root/promote.sh"}},
		"test ! -e /tmp/a -a ! -e /var/tmp//b":        {{Path, "/tmp/a"}, {Path, "/var/tmp/b"}},
		"mysqladmin --defaults-file=/home/db/my.cnf":  {{Path, "/home/db/my.cnf"}},
		"sh -c 'socat - UNIX-CONNECT:/tmp/s >/tmp/s'": {{Path, "/tmp/s"}},
		"pg_isready -h /tmp":                          {{Path, "/tmp"}},
		"/a\n#!/root/venv/python\n":                   {{Path, "/root/venv/python"}},
		"/a\n#!/bin/sh\n[ -f /tmp/down ] && exit 1":   {{Path, "/tmp/down"}},
		"/usr/bin/lsof -i :6443":                      {{OpenFiles, "lsof"}},
		"sh -c 'ss -H -ltnp|grep nginx'":              {{OpenFiles, "ss -H -ltnp"}},
		"/usr/bin/docker exec a killall -0 b":         {{Docker, "docker exec"}},
		"docker exec a sh -c 'ls /tmp/a; pidof b'":    {{Docker, "docker exec"}},
		"sh -c 'docker ps | grep a && pidof b'":       {{Processes, "pidof"}, {Docker, "docker ps"}},
		"docker ps":                                   {{Docker, "docker ps"}},
		"podman exec a pidof b":                       {{Root, "podman exec"}},
		"pidof docker":                                {{Processes, "pidof"}},
		"service nginx restart":                       {{Root, "service nginx restart"}},
		"sh -c 'service nginx restart'":               {{Root, "service nginx restart"}},
		"/a\n#!/bin/sh\nif docker info; then :; fi":   {{Docker, "docker info"}},
		"/a\n#!/bin/sh\nports=$(ss -ltnp)":            {{OpenFiles, "ss -ltnp"}},
		"sh -c 'podman ps>/dev/null'":                 {{Root, "podman ps"}},

		"curl http://localhost/home/a /rootfs /opt/tmp/a":                                nil,
		"echo 'nothing to kill' 'run it without sudo'":                                   nil,
		"ss -ltn sport = :80":                                                            nil,
		"systemctl is-active docker nginx":                                               nil,
		"ssh db pidof /home/db/server":                                                   nil,
		"/a\n#!/bin/sh\n# was /root/a\ncd /tmp # no lsof\nmktemp /tmp/a.XXXX >/tmp/b.$$": nil,
	} {
		assert.Equal(t, want, Shipped().Obstacles(text), text)
		assert.Empty(t, Limits{}.Obstacles(text), text)
	}
}

func TestChangedUnits(t *testing.T) {
	for name, tt := range map[string]struct {
		unit   Unit
		text   string
		denied bool
	}{
		"readable homes":           {Unit{"ProtectHome": "read-only"}, "/home/a/b", false},
		"a mount in a closed home": {Unit{"ProtectHome": "yes", "BindPaths": "/home/a:/home/a:rbind"}, "/home/a/b", true},
		"a mount in an empty home": {Unit{"ProtectHome": "tmpfs", "BindPaths": "-/srv/a:/home/a:rbind"}, "/home/a/b", false},
		"beside a mount":           {Unit{"PrivateTmp": "yes", "BindReadOnlyPaths": "/tmp/a:/tmp/a"}, "/tmp/ab", true},
		"a shared /tmp":            {Unit{"User": "vip", "PrivateTmp": "no"}, "/tmp/a", false},
		"a dynamic user has none":  {Unit{"DynamicUser": "yes", "PrivateTmp": "no"}, "/tmp/a", true},
		"another closed directory": {Unit{"InaccessiblePaths": "-/srv/"}, "/srv/a", true},
		"Docker's group":           {Unit{"User": "vip", "SupplementaryGroups": "adm docker"}, "docker ps", false},
		"visible processes":        {Unit{"User": "vip", "ProtectProc": "default"}, "fuser 80/tcp", true},
		"root with the capability": {Unit{"CapabilityBoundingSet": "cap_sys_ptrace"}, "sudo lsof", false},
	} {
		assert.Equal(t, tt.denied, tt.unit.Limits().Obstacles(tt.text) != nil, name)
	}
}

func TestShippedIsTheUnitOfTheExamples(t *testing.T) {
	text, err := os.ReadFile("../../../examples/consul-vip.service")
	require.NoError(t, err)
	unit := Unit{}
	for line := range strings.Lines(string(text)) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		unit[key] = strings.ToLower(value)
	}
	assert.Equal(t, unit.Limits(), Shipped())
}

// Whatever a script and a unit's paths are, each obstacle has a subject, and a reported path is a hidden one.
func FuzzObstacles(f *testing.F) {
	f.Add("sh -c 'docker ps | grep a && pidof b >/tmp/c'", "-/srv/a:/tmp/a:rbind")
	f.Add("/a\n#!/root/python\nssh db lsof # ss -p\nmktemp /tmp/a.XXX", "/tmp +:")
	f.Fuzz(func(t *testing.T, text, mounts string) {
		limits := Unit{"DynamicUser": "yes", "ProtectHome": "tmpfs", "BindPaths": mounts}.Limits()
		for _, o := range limits.Obstacles(text) {
			require.NotEmpty(t, o.Subject)
			if o.Kind == Path {
				require.Regexp(t, `^/(home|root|run/user|tmp|var/tmp)($|/)`, o.Subject)
			}
		}
	})
}
