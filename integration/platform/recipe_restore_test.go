package platform

import (
	"strings"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestRestoreOfTheManual rotates the hosts' tokens as the manual says, and then restores a snapshot from before that.
func TestRestoreOfTheManual(t *testing.T) {
	t.Parallel()
	r := bootRecipe(t, openPage(t, "guides/outages.md#Restore a snapshot of Consul"), lab.ClusterConfig{ClientAgents: true, Token: scene.ManagementToken})
	deletesOldTokens := func() {
		for _, h := range r.Servers {
			r.administers(strings.Replace(codeBlocks(t, tokensGuide)[0].text, "node=h1", "node="+h.Name, 1))
		}
	}
	for _, b := range r.systems {
		write(b, "/etc/consul-vip/vip.hcl", `vip "10.77.0.100" {}`)
	}
	r.createsTokens()
	r.startsAgents()
	r.env = nil // the host's token would override the management token
	r.allContend()
	r.administers("consul snapshot save backup.snap")

	for _, b := range r.systems[1:] { // the snapshot still has the token of h1
		b.Does("rm", tokenFile)
	}
	r.createsTokens()
	for _, b := range r.systems {
		r.does(b, "systemctl stop consul-vip; systemctl start consul-vip") // the snapshot lacks the new session too
		r.allContend()
	}
	r.administers("consul-vip move 10.77.0.100 -to=h2")
	r.Pass(scene.Slack)
	deletesOldTokens()

	restore := asManager + r.page.next("tokens=")
	r.does(r.systems[1], "cp "+tokenFile+" /run/token; : >"+tokenFile)
	for _, shell := range []string{"bash", "zsh"} {
		out, _ := r.pastes(shell, restore)
		r.NotContains(out, "Restored snapshot")
		r.Contains(out, "h2 has no token")
	}
	r.does(r.systems[1], "cp /run/token "+tokenFile)

	r.RestartClient()
	began := time.Now()
	out, _ := r.pastes("bash", restore)
	r.Contains(out, "Restored snapshot")
	r.Equal(1, strings.Count(out, "SecretID is already in use"), out)
	deletesOldTokens()
	r.Pass(scene.HoldTime + scene.Slack - time.Since(began)) // after which an owner with a refused token has given up
	r.Await(r.ServesAll(r.allContend()))
	r.Traffic.GapsBelow(scene.HoldTime / 2)
	r.Equal(len(r.Servers), strings.Count(r.administers("consul acl token list"), "- consul-vip-h"), "the hosts' tokens")
}
