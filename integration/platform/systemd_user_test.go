package platform

import (
	"fmt"
	"testing"

	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestUserUnderTheUnit gives a running agent a check with a user: in the sandbox, with the drop-in, and with an unknown name.
func TestUserUnderTheUnit(t *testing.T) {
	t.Parallel()
	needsDebian(t)
	s := scene.New(t)
	r := &recipe{Scene: s}
	h := s.Servers[0]
	b := s.BootShipped(h, s.HCL(scene.Config{}))
	s.Await(s.OwnedBy(h))
	r.does(b, "useradd --system --home-dir /srv/web --groups adm web; install -m 666 /dev/null /run/seen")
	write(b, "/etc/default/consul-vip", "CONSUL_HTTP_TOKEN=the-token\nVAULT_TOKEN=another\nOWN=kept\n")
	write(b, "/etc/systemd/system/shop.service", "[Service]\nExecStart=/bin/sleep 7654321\n")
	configureWith := func(user string) {
		b.Configure(s.HCL(scene.Config{VIP: `require = ["notes", "runs"]`}) + fmt.Sprintf(`
check "notes" {
  command = ["sh", "-c", "echo >/dev/stdout && echo $(id -un) $(id -Gn) $HOME $(pwd -P) $CONSUL_HTTP_TOKEN $VAULT_TOKEN $OWN >>/run/seen"]
  user    = %[1]q
}
hook "notes" {
  on      = ["unfit"]
  command = ["sh", "-c", "echo >/dev/stderr && echo hook >>/run/seen"]
  user    = %[1]q
}
check "runs" {
  command = ["pgrep", "-f", "sleep 7654321"]
  user    = %[1]q
}`, user))
	}
	refused := func(why string) scene.Condition {
		return r.prints(b, "journalctl --priority=err --unit="+scene.Unit, "configuration not reloaded.*check .*notes.*"+why)
	}

	configureWith("web")
	fails(b, "systemctl", "reload", scene.Unit)
	s.Await(refused("not root; remove the key user .* install .*" + withoutSandbox))
	s.Owns(h)
	s.Empty(b.Does("cat", "/run/seen"))

	writeDropIns(b, map[string]string{withoutSandbox: scene.Example(t, withoutSandbox)})
	r.does(b, "systemctl start shop; "+reloadAndRestart)
	s.Await(checksAre(b, map[string]bool{"notes": true, "runs": true}))
	b.Does("systemctl", "stop", "shop")
	s.Await(checksAre(b, map[string]bool{"notes": true, "runs": false})) // no parent has the check's arguments

	configureWith("from-ldap")
	fails(b, "systemctl", "reload", scene.Unit)
	s.Await(refused("LDAP write the numbers"))
	configureWith("54321:adm")
	b.Does("systemctl", "reload", scene.Unit)
	s.Await(r.prints(b, "LC_ALL=C sort -u /run/seen", "^54321 adm / / kept\nhook\nweb web /srv/web / kept\n$"))
	s.Owns(h)
}
