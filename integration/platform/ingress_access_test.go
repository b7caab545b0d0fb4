package platform

// The tutorial's step for Consul's ACLs.

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/consul-vip/consul-vip/integration/scene"
)

const (
	tokenFile        = "/etc/consul-vip.token"
	traefikTokenFile = "/etc/traefik.token"
)

// givesAccess follows the step after "make install" on the first host, and after a package on the others.
func (s *ingress) givesAccess() {
	s.T.Helper()
	first, commands := s.systems[0], s.page.next("node=$(hostname)")
	s.env = []string{"CONSUL_HTTP_TOKEN=" + scene.ManagementToken}
	const afterMake = "PATH=/usr/local/bin:$PATH\n" // the lab's hosts have the binary in both places

	_, err := s.pastes(first, afterMake+commands)
	s.ErrorContains(err, "host-policy.hcl", "without the examples")
	s.NotContains(s.does(first, "consul acl policy list"), "consul-vip")
	first.Does("test", "!", "-e", tokenFile)

	s.installsExamplesWithMake(first)
	_, err = s.pastes(first, "unset CONSUL_HTTP_TOKEN\n"+afterMake+commands)
	s.ErrorContains(err, "Permission denied", "without a management token")
	first.Does("test", "!", "-e", tokenFile)

	// A second run must replace rules that are wrong. The later steps fail if it does not.
	s.getsTokens(first, afterMake+commands)
	tokens := first.Does("cat", tokenFile, traefikTokenFile)
	s.does(first, "consul acl policy update -name consul-vip-h1 -rules 'operator = \"read\"'")
	s.getsTokens(first, afterMake+commands)
	s.Equal(tokens, first.Does("cat", tokenFile, traefikTokenFile), "the tokens after a second run")

	for _, b := range s.systems[1:] {
		write(b, "/usr/share/doc/consul-vip/examples/host-policy.hcl", scene.Example(s.T.T, "host-policy.hcl"))
		s.getsTokens(b, commands)
	}

	write(first, "vip.hcl", s.does(first, "cat vip.hcl")+s.page.next("consul { token_file"))
	s.Await(s.prints(first, "consul-vip doctor -config=vip.hcl || true", `ok +acl `))
	s.addsToTraefik("env {", "config {")
	s.does(first, s.runTraefik)
	for _, b := range s.systems {
		s.AwaitWithin(3*scene.Soon, s.prints(b, "cat /proc/$(pgrep -x traefik)/environ", traefikTokenFile))
	}
}

// pastes runs commands in a shell that, like a reader's, goes on after an error.
func (s *ingress) pastes(b *scene.System, commands string) (string, error) {
	// All systems have this machine's host name.
	return s.shell(b, "set +e +o pipefail\nhostname() { echo "+b.Host.Name+"; }\n"+commands)
}

// getsTokens requires that commands store two tokens where only root can read them.
func (s *ingress) getsTokens(b *scene.System, commands string) {
	s.T.Helper()
	out, err := s.pastes(b, commands)
	s.NoError(err, "on %s: %s", b.Host.Name, out)
	s.Equal([]string{"600", "600"}, strings.Fields(b.Does("stat", "--format=%a", tokenFile, traefikTokenFile)))
	s.keeps(b, tokenFile, traefikTokenFile)
}

// installsExamplesWithMake gives a system the examples where "make install" puts them.
func (s *ingress) installsExamplesWithMake(b *scene.System) {
	s.T.Helper()
	binary := filepath.Join(s.T.TempDir(), "consul-vip") // make writes a file beside it
	s.NoError(os.Symlink(s.ConsulVIP, binary))
	out, err := exec.CommandContext(s.T.Context(), "make", "-C", "../..", "install", "BIN="+binary, "--old-file="+binary,
		"DESTDIR="+filepath.Join(b.Host.Dir, "disk", "root", "installed")).CombinedOutput()
	s.NoError(err, "%s", out)
	s.does(b, "cp -r installed/usr/local/share/doc /usr/local/share")
}
