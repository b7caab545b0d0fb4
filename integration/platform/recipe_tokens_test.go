package platform

// The manual's commands for Consul's tokens.

import (
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
	"github.com/consul-vip/consul-vip/internal/testkit/needs"
)

const (
	tokensSection = "start/install.md#Tokens"
	tokensGuide   = "guides/credentials.md"
	tokenFile     = "/etc/consul-vip.token"
)

// tokensFor returns the manual's block for these hosts.
func tokensFor(t *testing.T, hosts ...string) string {
	t.Helper()
	return strings.Replace(codeBlocks(t, tokensSection)[0].text, "h1 h2 h3", strings.Join(hosts, " "), 1) + "\n"
}

// createsTokens creates a policy and a token for each host, for the configuration that the first host has in root's home
// or else in /etc/consul-vip. Nothing later has Consul's management token.
func (r *recipe) createsTokens() {
	r.T.Helper()
	r.administers("test -e vip.hcl || cd /etc/consul-vip\n" + tokensFor(r.T.T, scene.Names(r.Servers)...))
	for _, b := range r.systems {
		r.hasToken(b, tokenFile)
	}
}

// asManager gives a shell Consul's management token.
const asManager = "export CONSUL_HTTP_TOKEN=" + scene.ManagementToken + "\n"

// administers runs commands with a management token on the first host.
func (r *recipe) administers(commands string) string {
	r.T.Helper()
	defer r.allowsSSH()()
	return r.does(r.systems[0], asManager+commands)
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

// TestTokensOfTheManual pastes the block for the tokens in good and in bad situations, and then deletes old tokens, and a host's token and policy.
func TestTokensOfTheManual(t *testing.T) {
	t.Parallel()
	for _, shell := range []string{"bash", "zsh"} {
		t.Run(shell, func(t *testing.T) {
			t.Parallel()
			needs.Program(t, shell)
			testTokens(t, shell)
		})
	}
}

func testTokens(t *testing.T, shell string) {
	r := bootRecipe(t, openPage(t, tokensGuide), lab.ClusterConfig{ClientAgents: true, Token: scene.ManagementToken})
	h1, h2, h3 := r.systems[0], r.systems[1], r.systems[2]
	deleteOld := r.page.next("(")
	two, three := tokensFor(t, "h1", "h2"), tokensFor(t, "h1", "h2", "h3.example.com")
	acl := func(want string) scene.Condition {
		return r.prints(h1, "consul-vip doctor -config=vip.hcl -token-file="+tokenFile+" || true", want)
	}
	stored := func() (all []string) { // the three files, and then the tokens in Consul
		for _, b := range r.systems {
			all = append(all, r.does(b, "cat "+tokenFile+" 2>/dev/null || echo none"))
		}
		return append(all, r.administers("consul acl token list -format=json | jq -r '.[].AccessorID' | sort"))
	}
	rules := func(policy string) string { return r.administers("consul acl policy read -name=" + policy) }
	stops := func(commands, says string) {
		t.Helper()
		before := stored()
		out, succeeded := r.pastes(shell, commands)
		r.False(succeeded, out)
		r.Contains(out, says)
		r.Equal(before, stored(), "the tokens after %q", says)
	}
	succeeds := func(commands string) {
		t.Helper()
		out, succeeded := r.pastes(shell, asManager+commands)
		r.True(succeeded, out)
	}

	write(h1, "vip.hcl", `vip "10.77.0.100" {}`)
	stops(two, "Permission denied")
	succeeds(two)
	own := r.hasToken(h1, tokenFile)
	r.NotEqual(own, r.hasToken(h2, tokenFile))
	r.Await(acl(`ok +acl`))
	stops(two, "Permission denied")
	stops("export CONSUL_HTTP_TOKEN_FILE="+tokenFile+"\n"+two, "Permission denied")

	before := rules("consul-vip-h1")
	write(h1, "vip.hcl", `pool "teams" {`)
	stops(asManager+two, "vip.hcl:1")
	r.Equal(before, rules("consul-vip-h1"), "the policy after a mistake in the file")

	// A new pool and a new host, while the host before the new one is off.
	write(h1, "vip.hcl", `pool "teams" { addresses = ["10.77.0.100"] }`)
	r.Await(acl(`fix: service_prefix "" { policy = "read" }`))
	r.NoError(h2.Host.Unplug("eth0"))
	stops(asManager+three, "h1 is ready\ncurl: ") // it finds no route, or times out
	r.NoError(h2.Host.Plug("eth0"))
	r.Await(r.prints(h1, "ping -c 1 -W 1 h2", ""))
	kept := stored()[:2]
	succeeds(three)
	r.Equal(kept, stored()[:2], "the tokens of the old hosts")
	r.hasToken(h3, tokenFile)
	r.Contains(rules("consul-vip-h3_example_com"), `session "h3.example.com"`)
	r.AwaitWithin(3*scene.Soon, acl(`ok +acl`)) // a client agent caches a policy for 30 s
	all := stored()
	succeeds(three)
	r.Equal(all, stored(), "the tokens after another run")

	// A token that is another host's, or that Consul does not know, is not the block's to replace.
	for _, token := range []string{own, "0a0a0a0a-0a0a-0a0a-0a0a-0a0a0a0a0a0a"} {
		write(h2, tokenFile, token)
		stops(asManager+three, "The token of h2 lacks consul-vip-h2")
	}
	h2.Does("rm", tokenFile)
	succeeds(three)

	// h2 has just got a new token, as after a rotation or a replacement. h3 gets one too.
	deletesOld := func(node string) string { return asManager + strings.Replace(deleteOld, "node=h1", "node="+node, 1) }
	tokensOf := func(policy string) int {
		return strings.Count(r.administers("consul acl token list"), "- "+policy+"\n")
	}
	h3.Does("rm", tokenFile)
	succeeds(three)
	current := r.hasToken(h2, tokenFile)
	for token, says := range map[string]string{
		"": "lacks the host's policy", own: "lacks the host's policy", "0a0a0a0a-0a0a-0a0a-0a0a-0a0a0a0a0a0a": "ACL not found",
	} {
		write(h2, tokenFile, token)
		stops(deletesOld("h2"), says)
	}
	h2.Does("mv", tokenFile, "/root/token")
	stops(deletesOld("h2"), "")
	h2.Does("mv", "/root/token", tokenFile)
	write(h2, tokenFile, current)
	for node, policy := range map[string]string{"h2": "consul-vip-h2", "h3.example.com": "consul-vip-h3_example_com"} {
		r.Equal(2, tokensOf(policy), policy)
		succeeds(deletesOld(node))
		r.Equal(1, tokensOf(policy), policy)
		succeeds(deletesOld(node))
	}
	for _, b := range r.systems {
		r.hasToken(b, tokenFile)
	}

	r.administers(r.page.next("consul acl token list"))
	for _, kind := range []string{"token", "policy"} {
		r.Await(r.prints(h1, "! consul acl "+kind+" list -token="+scene.ManagementToken+" | grep consul-vip-h1", ""))
	}
	r.hasToken(h2, tokenFile)
}
