package platform

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
	"github.com/consul-vip/consul-vip/internal/testkit/needs"
)

// mistyped is an address in none of the lab's subnets.
var mistyped = scene.Addr(10, 7, 0, 100)

const noAddressLeft = "this host could serve no address"

// TestUnitReload reloads the shipped unit with a file that is valid, but that the agent refuses, and with a good one.
func TestUnitReload(t *testing.T) {
	t.Parallel()
	scene.NeedsSystemd(t)
	s := scene.NewIn(t, scene.OwnLab(t, lab.ClusterConfig{}))
	r := &recipe{Scene: s}
	b := bootWithUnit(s, s.Servers[0])
	priority := 0
	// applies reloads a good file, with more keys.
	applies := func(more string) {
		priority++
		b.Configure(more + s.HCL(scene.Config{VIP: fmt.Sprint("priority = ", priority)}))
		b.Does("systemctl", "reload", scene.Unit)
	}
	for _, tt := range []struct {
		dropIn, more string
		answers      bool
	}{
		{"", "", true},
		{"10-selinux.conf", "", true},
		{withoutSandbox, "", true},
		{"", "socket = \"/run/consul-vip/other.sock\"\n", true},
		{"", "socket = \"\"\n", false},
	} {
		r.does(b, "systemctl stop consul-vip; rm -rf "+dropIns)
		if tt.dropIn != "" {
			write(b, dropIns+tt.dropIn, scene.Example(t, tt.dropIn))
		}
		b.Configure(tt.more + s.HCL(scene.Config{}))
		r.does(b, "systemctl daemon-reload; systemctl start consul-vip")
		s.Await(s.OwnedBy(b.Host))
		if tt.answers {
			b.Configure(tt.more + s.Head(scene.Config{}) + scene.Block(mistyped))
			fails(b, "systemctl", "reload", scene.Unit)
		}
		applies(tt.more)
		s.Await(s.Store.MemberWith(b.Host, s.VIP, priority))
	}
	s.Contains(b.Journal("debug"), "the agent has refused the reload, and nothing has changed: without "+s.VIP.String()+", "+noAddressLeft)

	b.Configure(s.HCL(scene.Config{}))
	b.Restart()
	s.Await(s.Store.MemberWith(b.Host, s.VIP, 100))
	b.Does("systemctl", "kill", "--kill-whom=main", "--signal=STOP", scene.Unit)
	applies("") // after the time for an answer
	b.Does("systemctl", "kill", "--kill-whom=main", "--signal=CONT", scene.Unit)
	s.Await(s.Store.MemberWith(b.Host, s.VIP, priority))

	s.Faults.KillConsul(s.Servers...)
	r.does(b, "systemctl restart consul-vip")
	applies("")
	s.Contains(r.does(b, "/usr/local/bin/consul-vip reload"), "Reloaded.")
}

// beforeTheRequest is the commit of 0.17.0, whose agent cannot answer a request for a reload.
const beforeTheRequest = "10fe7e03"

// TestPackageKeepsAgentWithRefusedFile upgrades an agent of 0.17.0, and then one of this source, while a playbook has left a
// mistyped address. A new process would not start with that.
func TestPackageKeepsAgentWithRefusedFile(t *testing.T) {
	t.Parallel()
	needsDebian(t)
	for _, f := range []packageFormat{deb, rpm} {
		t.Run(string(f), func(t *testing.T) {
			if f == rpm {
				needs.Program(t, "rpm")
			}
			suffix := string(f)
			packages := map[string]string{"/old." + suffix: scene.ReleasedFile(t, beforeTheRequest, suffix), "/new." + suffix: releaseFile(t, "*."+suffix)}
			s := scene.New(t)
			b := bootDebian(s, s.Servers[0], packages)
			good := s.HCL(scene.Config{})
			// upgrade installs the new package beside a file, and reports whether that has replaced the process.
			upgrade := func(hcl string) bool {
				s.Await(s.OwnedBy(b.Host))
				process := b.MainPID()
				writeEtc(b, hcl)
				f.install(b, "/new")
				s.Await(s.OwnedBy(b.Host))
				return b.MainPID() != process
			}
			f.install(b, "/old")
			writeEtc(b, good)
			b.Does("systemctl", "start", scene.Unit)
			// As with a new key, only the running agent finds this file invalid. An agent of 0.17.0 does not tell that apart.
			needsRestart := func(variable string) string {
				write(b, variablesFile, variable+"=7\n")
				return s.HCL(scene.Config{VIP: fmt.Sprintf("priority = env(%q)", variable)})
			}
			s.False(upgrade(needsRestart("FIRST")), "the agent of 0.17.0 was restarted after a refusal")
			for _, running := range []string{"0.17.0", "this source"} {
				for range 2 { // the second time, the agent has refused the same file before
					s.False(upgrade(s.Head(scene.Config{})+scene.Block(mistyped)), "the agent of %s was restarted into a refused file", running)
				}
				s.True(upgrade(good), "the agent of %s was restarted after the repair", running)
			}

			writeEtc(b, needsRestart("SECOND"))
			fails(b, "systemctl", "reload", scene.Unit)
			s.True(upgrade(needsRestart("SECOND")), "the agent was restarted with a file that only it finds invalid")
			s.Await(s.Store.MemberWith(b.Host, s.VIP, 7))
		})
	}
}

// TestPlaybook runs examples/reload.yml with Debian's Ansible, for three hosts with the shipped unit.
func TestPlaybook(t *testing.T) {
	t.Parallel()
	needs.Program(t, "ansible-playbook")
	needs.Program(t, "curl")
	page := openPage(t, "guides/operating.md#With Ansible")
	r := bootRecipe(t, page, lab.ClusterConfig{})
	added := scene.Addr(10, 77, 0, 101)
	site := func(port int) string {
		return fmt.Sprintf("check \"web\" { http = \"http://127.0.0.1:%d/\" }\n", port) + scene.Block(r.VIP, scene.RequireWeb)
	}
	good := site(80)
	for _, b := range r.systems {
		r.serveHTTP(b.Host, ":80", func(http.ResponseWriter, *http.Request) {})
		write(b, "/etc/consul-vip/vip.hcl", good)
		b.Does("chmod", "604", "/etc/consul-vip/vip.hcl")
		b.Does("systemctl", "start", scene.Unit)
		r.Await(r.Store.MemberWith(b.Host, r.VIP, 100))
		r.Await(r.OwnedBy(r.Servers[0]))
	}
	defer r.allowsSSH()()
	first := r.systems[0]
	r.env = ansibleEnv(r, first)
	commands := page.next("cp ")
	play := func(hcl, more string) (string, error) {
		write(first, "vip.hcl", hcl)
		return r.shell(first, strings.TrimSpace(commands)+more+" 2>&1")
	}
	everyHostHas := func(hcl string) {
		for _, b := range r.systems {
			r.Equal(hcl, b.Does("cat", "/etc/consul-vip/vip.hcl"), "the file on %s", b.Host.Name)
			r.Equal("604\n", b.Does("stat", "--format=%a", "/etc/consul-vip/vip.hcl"), "its mode")
			r.Await(r.Store.MemberWith(b.Host, r.VIP, 100))
		}
		r.Await(r.prints(first, "consul-vip status", "held"))
	}

	visitedOn := func(owner string) *crowd {
		r.does(first, "consul-vip move "+r.VIP.String()+" -to="+owner)
		visitors := newCrowd(r.Scene, r.VIP.String()+":80", visitorsApart)
		r.T.Cleanup(visitors.leaves)
		r.Await(visitors.gets(""))
		return visitors
	}
	const wrongPort = "this host can no longer serve 10.77.0.100: check web"
	stopsAtFirstHost := func(hcl, complaint string) {
		out, err := play(hcl, "")
		r.Error(err, out)
		r.Regexp(`TASK \[Stop\].*\nfatal: \[h1\].*`+complaint, out)
		r.NotContains(out, "h2", "the play has reached the second host")
		everyHostHas(good)
	}
	tries(r.Scene, "a standby comes first", func() {
		visitors := visitedOn("h3")
		stopsAtFirstHost(strings.Replace(good, r.VIP.String(), mistyped.String(), 1), "the new configuration lacks 10.77.0.100")
		stopsAtFirstHost(site(81), wrongPort)
		stopsAtFirstHost(site(81)+scene.Block(added), wrongPort)
		r.Nil(r.Store.Get(scene.LockKey(added)), "the lock of the address that the bad file has added")

		out, err := play(good+scene.Block(added), "")
		r.NoError(err, out)
		everyHostHas(good + scene.Block(added))
		r.NotNil(r.Store.Get(scene.LockKey(added)))
		out, err = play(good, " -e flags=-remove="+added.String())
		r.NoError(err, out)
		everyHostHas(good)
		r.Nil(r.Store.Get(scene.LockKey(added)), "the lock of the removed address")
		visitors.suffersOnly()
	})

	// If the first host is the owner, it hands the address over. That breaks a request that is under way at that moment.
	tries(r.Scene, "the owner comes first", func() {
		visitors := visitedOn("h1")
		stopsAtFirstHost(site(81), wrongPort)
		r.Await(visitors.gets(""))
		visitors.suffersOneMove()
	})
}

// ansibleSSH passes a command of Ansible to [ssh]. Ansible's options come before the host and the command. A command
// without input gets a terminal that never ends.
const ansibleSSH = `#!/bin/sh
shift $(($# - 2))
[ ! -t 0 ] || exec </dev/null
exec ssh "$@"
`

// ansibleEnv returns the variables with which Ansible on a system reaches the hosts. [ssh] is no sftp, and has no terminal.
func ansibleEnv(r *recipe, b *scene.System) []string {
	write(b, "/usr/bin/ansible-ssh", ansibleSSH)
	r.does(b, "chmod +x /usr/bin/ansible-ssh")
	return []string{
		"LC_ALL=C.UTF-8", "ANSIBLE_SSH_EXECUTABLE=/usr/bin/ansible-ssh", "ANSIBLE_SSH_TRANSFER_METHOD=piped", "ANSIBLE_PIPELINING=true",
		"ANSIBLE_PYTHON_INTERPRETER=/usr/bin/python3",
	}
}
