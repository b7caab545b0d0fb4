package platform

// Nomad under systemd on the hosts of a recipe.

import (
	"fmt"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// nomadUnit stops Nomad as HashiCorp's unit does.
const nomadUnit = "[Service]\nExecStart=/usr/bin/nomad agent -config=/etc/nomad.d -node=%s\nKillMode=process\nKillSignal=SIGINT\n"

// installsNomad configures a Nomad client with more lines for its client block and its file.
func (r *recipe) installsNomad(b *scene.System, client, more string) {
	r.T.Helper()
	write(b, "/etc/nomad.d/cluster.hcl", lab.NomadSettings("/var/lib/nomad", "enabled = true\n"+client)+more)
	write(b, "/etc/systemd/system/nomad.service", fmt.Sprintf(nomadUnit, b.Host.Name))
	r.does(b, "mkdir -p /var/lib/nomad /opt/nomad; ln -s /var/lib/nomad /opt/nomad/data") // the data_dir of Nomad's packages
}

// startsNomad starts a client on every host, and a server on the first.
func (r *recipe) startsNomad(more string) {
	r.T.Helper()
	for i, b := range r.systems {
		server := fmt.Sprintf("server {\n  enabled = %t\n  bootstrap_expect = 1\n}\n", i == 0)
		r.installsNomad(b, fmt.Sprintf("servers = [%q]", r.Servers[0].Addr), server+more)
		b.Does("systemctl", "start", "nomad")
	}
}

// logsInToNomad bootstraps Nomad's ACLs, gives the operator the token, and waits until all clients are ready.
func (r *recipe) logsInToNomad(b *scene.System) {
	r.T.Helper()
	r.env = append(r.env, "NOMAD_TOKEN="+scene.ManagementToken)
	bootstrap := `echo $NOMAD_TOKEN | nomad acl bootstrap - || nomad acl token self`
	r.AwaitWithin(2*scene.Soon, r.prints(b, bootstrap, "management"))
	r.nomadIsReady(b)
}

func (r *recipe) nomadIsReady(b *scene.System) {
	r.T.Helper()
	r.AwaitWithin(2*scene.Soon, r.prints(b, "nomad node status", `(?s)( ready\n.*){3}`))
}

func (r *recipe) tasks() tasks {
	return tasks{r.Scene, func(h *lab.Host) string {
		return r.systemOf(h).Does("sh", "-c", "cat /var/lib/nomad/"+taskLogs+" 2>/dev/null; true")
	}}
}

// allContend waits until every host could take the address over, and returns the owner.
func (r *recipe) allContend() *lab.Host {
	r.T.Helper()
	for _, h := range r.Servers {
		r.AwaitWithin(2*scene.Soon, r.Store.MemberWith(h, r.VIP, 100))
	}
	return r.Owner()
}
