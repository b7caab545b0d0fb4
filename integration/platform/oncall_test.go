package platform

// What the manual tells an operator on call to do.

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestForcedAddress forces the address onto a standby while Consul has no quorum, and ends that when the quorum is back.
// Two hosts may answer only until the owner has yielded.
func TestForcedAddress(t *testing.T) {
	t.Parallel()
	for _, onOutage := range []string{"release", "keep", "failover"} {
		t.Run(onOutage, func(t *testing.T) {
			t.Parallel()
			r := bootRecipe(t, openPage(t, "guides/operating.md#Force an address onto a host"), lab.ClusterConfig{Token: scene.ManagementToken})
			r.startsAgentsWithTokens(fmt.Sprintf(`vip "10.77.0.100" { on_outage = %q }`, onOutage))
			owner := r.allContend()
			r.OwnerHeard()
			b := r.standbyOf(owner)
			revive := r.Faults.KillConsul(slices.DeleteFunc(slices.Clone(r.Servers), func(h *lab.Host) bool { return h == owner })...)
			if onOutage == "release" {
				r.AwaitWithin(2*scene.Soon, r.Addresses.Unbound())
			} else {
				r.AwaitWithin(2*scene.Soon, r.prints(r.systemOf(owner), "consul-vip status -local", "keeping"))
			}

			began := time.Now()
			interrupt := r.inForeground(b, r.page.next("consul-vip announce"))
			r.Await(r.ServesAll(b.Host))
			alone := time.Now()
			t.Logf("the host serves alone after %v", alone.Sub(began).Round(time.Millisecond))
			r.Excused = func(d lab.Double) bool { return d.At.After(began) && d.At.Before(alone.Add(scene.Calm)) }
			r.Pass(5 * scene.Calm) // in which no standby may stand in

			revive()
			r.AwaitWithin(2*scene.Soon, r.prints(b, "consul-vip status || true", "contested by|takeover in progress"))
			r.Pass(scene.Calm) // in which the lock's holder may not bind
			r.Holds(r.ServesAll(b.Host))
			interrupt()
			ended := time.Now()
			r.Owner()
			t.Logf("an agent owns the address after %v", time.Since(ended).Round(time.Millisecond))
		})
	}
}

// startsAgentsWithTokens starts the shipped unit on every host, with a configuration and the host's own token.
func (r *recipe) startsAgentsWithTokens(hcl string) {
	r.T.Helper()
	for _, b := range r.systems {
		_, token := (&scene.Access{Scene: r.Scene}).Grant(scene.HostPolicy(r.T.T, b.Host))
		write(b, tokenFile, token.SecretID)
		write(b, "/etc/consul-vip/vip.hcl", hcl)
	}
	r.startsAgents()
}

// startsAgents starts the shipped unit on every host, with the host's token as a credential.
func (r *recipe) startsAgents() {
	r.T.Helper()
	for _, b := range r.systems {
		write(b, "/etc/systemd/system/"+scene.Unit+".d/token.conf",
			"[Service]\nLoadCredential=token:"+tokenFile+"\nEnvironment=CONSUL_HTTP_TOKEN_FILE=%d/token\n")
		r.does(b, "systemctl daemon-reload; systemctl start consul-vip")
	}
	r.env = []string{"CONSUL_HTTP_TOKEN_FILE=" + tokenFile}
}

// standbyOf returns the system of another host than the owner.
func (r *recipe) standbyOf(owner *lab.Host) *scene.System {
	return r.systems[(slices.Index(r.Servers, owner)+1)%len(r.systems)]
}

// inForeground starts commands that run until the operator presses Ctrl-C. interrupt does that, and waits for their end.
func (r *recipe) inForeground(b *scene.System, commands string) (interrupt func()) {
	r.T.Helper()
	b.Does(slices.Concat([]string{"systemd-run", "--unit=terminal", "--collect", "--property=KillSignal=SIGINT", "env"},
		r.env, []string{"bash", "-c", commands})...)
	return func() { b.Does("systemctl", "stop", "terminal") }
}
