package platform

import (
	"strings"
	"testing"

	"github.com/consul-vip/consul-vip/integration/scene"
)

// usersOfScripts names users, or leaves that to enable_script_security. Each script notes its name, user and group.
const usersOfScripts = `global_defs {
  enable_script_security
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

// TestImportedScriptsKeepTheirUsers runs the result of import under the unit. The agent does not start in the sandbox, nor while
// a user is missing, and the log says why. Then each script has the same user as under keepalived.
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
	s.Equal(2, strings.Count(said, "only as keepalived_script, which this host lacks"), said)

	startFails := func(why string) {
		fails(b, "systemctl", "restart", scene.Unit)
		s.Await(r.prints(b, "journalctl --unit="+scene.Unit, `check "global": `+why))
		s.Empty(b.Does("cat", "/run/notes"))
	}
	startFails("the agent may not change the user.*remove the key user.*" + withoutSandbox)
	b.Does("systemctl", "stop", scene.Unit)
	r.does(b, said[strings.LastIndex(said, "\n  "):])
	startFails("its user is not in /etc/passwd")

	r.does(b, "useradd --system keepalived_script") // systemd keeps trying
	s.Await(checksAre(b, map[string]bool{"global": true, "own": true}))
	s.Await(r.prints(b, "LC_ALL=C sort -u /run/notes",
		"^global keepalived_script keepalived_script\nnotify keepalived_script keepalived_script\nnotify_master bin bin\nown daemon adm\n$"))
}
