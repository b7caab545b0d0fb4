package platform

import (
	"strings"
	"testing"

	"github.com/consul-vip/consul-vip/integration/scene"
)

// usersOfScripts names a user in each way that keepalived has. Each script notes its name, user and group.
const usersOfScripts = `global_defs {
  script_user nobody
}
vrrp_script global {
  script "/usr/local/bin/note global"
}
vrrp_script own {
  script "/usr/local/bin/note own"
  user daemon adm
}
vrrp_instance WEB {
  interface eth0
  virtual_ipaddress {
    VIP
  }
  track_script {
    global weight 5
    own weight 5
  }
  notify_master "/usr/local/bin/note notify_master" bin
  notify "/usr/local/bin/note notify"
}
`

// TestImportedScriptsKeepTheirUsers runs the result of import under the unit. In the sandbox, no script runs and the log says
// why. With the drop-in, each has the user that keepalived's file names.
func TestImportedScriptsKeepTheirUsers(t *testing.T) {
	t.Parallel()
	needsDebian(t)
	s := scene.New(t)
	r := &recipe{Scene: s}
	b := bootDebian(s, s.Servers[0], map[string]string{"/consul-vip.deb": releaseFile(t, "*.deb")})
	deb.install(b, "/consul-vip")
	write(b, "/usr/local/bin/note", "#!/bin/sh\necho $1 $(id -un) $(id -gn) >>/run/notes\n")
	write(b, "keepalived.conf", strings.Replace(usersOfScripts, "VIP", s.VIP.String(), 1))
	writeEtc(b, strings.Replace(s.Head(scene.Config{}), "log_json = true\n", "", 1))
	r.does(b, "chmod 755 /usr/local/bin/note; install -m 666 /dev/null /run/notes")
	said := r.does(b, "consul-vip import /root/keepalived.conf 2>&1 >/etc/consul-vip/imported.hcl")
	s.Equal(4, strings.Count(said, "fails unless the agent is root"), said)

	b.Does("systemctl", "start", scene.Unit)
	s.Await(checksAre(b, map[string]bool{"global": false, "own": false}))
	s.Await(s.OwnedBy(b.Host)) // because the scripts have weights
	for _, script := range []string{"check=global", "check=own", "hook=WEB-master", "hook=WEB-notify-master"} {
		s.Await(r.prints(b, "journalctl --priority=warning --unit="+scene.Unit+" | grep 'runuser: .*root'", script))
	}
	s.Empty(b.Does("cat", "/run/notes"))

	b.Does("systemctl", "stop", scene.Unit) // a restart would run no hook
	r.does(b, said[strings.LastIndex(said, "\n  "):])
	b.Does("systemctl", "start", scene.Unit)
	s.Await(checksAre(b, map[string]bool{"global": true, "own": true}))
	s.Await(r.prints(b, "LC_ALL=C sort -u /run/notes", "^global nobody nogroup\nnotify nobody nogroup\nnotify_master bin bin\nown daemon adm\n$"))
}
