package platform

import (
	"fmt"
	"strings"
	"testing"

	"github.com/consul-vip/consul-vip/integration/scene"
)

// scriptsWithUsers is a file of keepalived's, to which each host adds its priority and the address.
const scriptsWithUsers = `vrrp_script shop {
  script "/usr/local/bin/note check"
  user daemon adm
}
vrrp_instance WEB {
  interface eth0
  priority %d
  virtual_ipaddress {
    %s
  }
  track_script {
    shop
  }
  notify_master "/usr/local/bin/note master" bin
}
`

// TestPackageOverAnImportedFile follows the changelog with a file that the last release has imported, and whose scripts are
// behind runuser. Neither the upgrade, nor a second import, nor the way back moves the address or runs its hook again.
func TestPackageOverAnImportedFile(t *testing.T) {
	t.Parallel()
	needsDebian(t)
	scene.Tries(t, installsOverAnImportedFile)
}

func installsOverAnImportedFile(t *testing.T) {
	const file = "/etc/consul-vip/imported.hcl"
	packages := deb.oldAndNew(t)
	s := scene.New(t)
	r := &recipe{Scene: s}
	owner, standby := bootDebian(s, s.Servers[0], packages), bootDebian(s, s.Servers[1], packages)
	both := []*scene.System{owner, standby}
	imports := func(b *scene.System) (said string) {
		return r.does(b, "consul-vip import keepalived.conf 2>&1 >"+file)
	}
	checksAsItsUser := func(b *scene.System) {
		r.does(b, ": >/run/check")
		s.Await(r.prints(b, "cat /run/check", "^(daemon adm\n){2,}$"))
		s.Await(checksAre(b, map[string]bool{"shop": true}))
	}
	for i, b := range both {
		deb.install(b, "/old")
		write(b, "/usr/local/bin/note", "#!/bin/sh\necho $(id -un) $(id -gn) >>/run/$1\n")
		r.does(b, "chmod 755 /usr/local/bin/note; touch /run/{check,master}; chmod 666 /run/{check,master}")
		write(b, "keepalived.conf", fmt.Sprintf(scriptsWithUsers, 150-50*i, s.VIP))
		writeEtc(b, strings.Replace(s.Head(scene.Config{}), "log_json = true\n", "", 1))
		said := imports(b)
		s.Contains(b.Does("cat", file), `["runuser"`)
		r.does(b, said[strings.LastIndex(said, "\n  "):]) // installs the drop-in
		r.does(b, "cp "+file+" released.hcl; systemctl enable --now "+scene.Unit)
		checksAsItsUser(b)
		s.Await(s.OwnedBy(owner.Host))
	}
	s.Await(s.Store.MemberWith(standby.Host, s.VIP, 155))
	s.RestartClient()
	s.Await(s.OwnedBy(owner.Host))
	session, events := s.Store.Session(), s.Addresses.Monitor(owner.Host)
	adoptions := 0
	installs := func(b *scene.System, name string) {
		if b == owner {
			adoptions++
			count := "journalctl --unit=" + scene.Unit + " | grep -c 'address adopted'"
			b.Adopts(func() { deb.install(b, name) }, r.prints(b, count, fmt.Sprintf("^%d\n", adoptions)))
		} else {
			deb.install(b, name)
		}
		checksAsItsUser(b)
	}

	for _, b := range both {
		installs(b, "/new")
		imports(b)
		s.NotContains(b.Does("cat", file), "runuser")
		b.Does("systemctl", "reload", scene.Unit)
		s.Await(b.Logs("configuration reloaded"))
		checksAsItsUser(b)
	}
	for _, b := range both {
		r.does(b, "cp released.hcl "+file)
		installs(b, "/old")
	}

	s.Equal(session, s.Store.Session())
	s.Holds(scene.Removed(events, s.VIP, false))
	s.Traffic.Seen(owner.Host)
	s.Traffic.NoLongGap()
	s.Equal("bin bin\n", owner.Does("cat", "/run/master"), "the runs of the owner's hook")
	s.Empty(standby.Does("cat", "/run/master"), "the runs of the standby's hook")
}
