package platform

// The manual's commands for Consul's tokens.

import (
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

const (
	tokensSection = "start/install.md#Tokens"
	tokenFile     = "/etc/consul-vip.token"
)

// createsTokens creates a policy and a token for each host, for the configuration that the first host has in root's home
// or else in /etc/consul-vip. Nothing later has Consul's management token.
func (r *recipe) createsTokens() {
	r.T.Helper()
	commands := codeBlocks(r.T.T, tokensSection)[0].text
	for _, b := range r.systems {
		r.administers("test -e vip.hcl || cd /etc/consul-vip\n" + strings.ReplaceAll(commands, "h1", b.Host.Name))
		r.hasToken(b, tokenFile)
	}
}

// administers runs commands with a management token on the first host. The lab has no sshd, so "ssh root@HOST COMMAND" is only
// noted, and COMMAND runs on that host afterwards with the same input.
func (r *recipe) administers(commands string) string {
	r.T.Helper()
	const ssh = `ssh() { { echo "{ $2; } <<'END'"; cat; echo END; } >/run/ssh-"${1#root@}"; }`
	first := r.systems[0]
	out := r.does(first, "export CONSUL_HTTP_TOKEN="+scene.ManagementToken+"\n"+ssh+"\n"+commands)
	for _, b := range r.systems {
		r.does(b, r.does(first, "f=/run/ssh-"+b.Host.Name+"; test ! -e $f || { cat $f; rm $f; }"))
	}
	return out
}

// hasToken requires that only root can read a file, and waits until all servers know the token in it. It returns that token.
func (r *recipe) hasToken(b *scene.System, path string) string {
	r.T.Helper()
	r.Equal("600\n", b.Does("stat", "--format=%a", path))
	token := strings.TrimSpace(b.Does("cat", path))
	r.NotEmpty(token)
	for _, server := range r.Cluster.Servers {
		r.Retry("reading the new token on "+server.Host.Name, func() error {
			_, _, err := server.API.ACL().TokenReadSelf(&api.QueryOptions{Token: token, AllowStale: true})
			return err
		})
	}
	return token
}

// TestTokensOfTheManual creates, changes and deletes a host's token and policy.
func TestTokensOfTheManual(t *testing.T) {
	t.Parallel()
	r := bootRecipe(t, openPage(t, tokensSection), lab.ClusterConfig{Hosts: 2, ClientAgents: true, Token: scene.ManagementToken})
	h1, h2 := r.systems[0], r.systems[1]
	acl := func(want string) scene.Condition {
		return r.prints(h1, "consul-vip doctor -config=vip.hcl -token-file="+tokenFile+" || true", want)
	}
	rules := func() string { return r.administers("consul acl policy read -name=consul-vip-h1") }

	write(h1, "vip.hcl", `vip "10.77.0.100" {}`)
	r.page.next("consul-vip policy")
	r.createsTokens()
	r.Await(acl(`ok +acl`))

	update, before := r.page.next("rules=$(consul-vip policy"), rules()
	write(h1, "vip.hcl", `pool "teams" {`)
	r.administers("set +e +o pipefail\n" + update + "true")
	r.Equal(before, rules(), "the policy after a mistake in the file")
	write(h1, "vip.hcl", `pool "teams" { addresses = ["10.77.0.100"] }`)
	r.Await(acl(`fix: service_prefix "" { policy = "read" }`))
	r.administers(update)
	r.AwaitWithin(3*scene.Soon, acl(`ok +acl`)) // a client agent caches a policy for 30 s

	r.administers(r.page.next("consul acl token list"))
	for _, kind := range []string{"token", "policy"} {
		r.Await(r.prints(h1, "! consul acl "+kind+" list -token="+scene.ManagementToken+" | grep consul-vip-h1", ""))
	}
	r.hasToken(h2, tokenFile)
}
