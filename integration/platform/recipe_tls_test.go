package platform

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// withoutHTTP closes Consul's port for plain HTTP on a host, as most sites with TLS do. The lab itself needs that port.
var withoutHTTP = fmt.Sprintf("nft 'table ip nohttp { chain out { type filter hook output priority 0; tcp dport %d tcp flags syn reject with tcp reset; }; }'", lab.ConsulPort)

const withHTTP = "nft delete table ip nohttp"

// printedExport finds the command that status or doctor asks for.
var printedExport = regexp.MustCompile("export CONSUL_[^`\n]*")

// followsStatus runs status in a shell without variables, on a host whose Consul speaks only TLS. It then pastes what status prints.
func (r *recipe) followsStatus(b *scene.System) (export string) {
	r.T.Helper()
	r.does(b, withoutHTTP)
	defer r.does(b, withHTTP)
	out := r.does(b, "! consul-vip status 2>&1")
	r.NotContains(out, "Consul does not answer")
	r.NotContains(out, strings.TrimSpace(b.Does("cat", tokenFile)))
	export = printedExport.FindString(out)
	r.NotEmpty(export, out)
	r.Contains(r.does(b, export+"\nconsul-vip status"), "held")
	return export + "\n"
}

// certificateDue is the series that the alert ConsulVIPCertificateExpiring reads.
const certificateDue = `certificate_timestamp_seconds{event="due"}`

// TestLifeOfACertificate gives the unit its credentials as the guide says, and lets the client certificate expire.
func TestLifeOfACertificate(t *testing.T) {
	t.Parallel()
	const life = 25 * time.Second
	certs, err := lab.NewCertificates(t.TempDir())
	require.NoError(t, err)
	r := bootRecipe(t, &manualPage{t: t}, lab.ClusterConfig{Hosts: 1, ClientAgents: true, Token: scene.ManagementToken, TLS: certs})
	b := r.systems[0]
	renews := func(end time.Time) {
		r.NoError(certs.Issue(certs.Client, end))
		for _, file := range []string{certs.CA, certs.Client.Cert, certs.Client.Key} {
			write(b, "/etc/consul-vip-tls/"+filepath.Base(file), scene.ReadFile(t, file))
		}
	}
	write(b, "/etc/consul-vip/vip.hcl", `vip "10.77.0.100" {}`+"\n"+r.HTTP.Listening())
	write(b, "/etc/systemd/system/"+scene.Unit+".d/override.conf", codeBlocks(t, "guides/systemd.md#Token and TLS")[0].text)
	r.createsTokens()
	end := time.Now().Add(life).Truncate(time.Second)
	renews(end)
	r.does(b, "systemctl daemon-reload; systemctl start consul-vip")
	r.allContend()
	r.Equal(float64(end.Unix()), r.HTTP.Metric(b.Host, `certificate_timestamp_seconds{event="expiry"}`))
	due := r.HTTP.Metric(b.Host, certificateDue)
	r.True(0 < due && due <= float64(time.Now().Unix()), "the certificate is due at %.0f", due)
	doctor := func(want string) scene.Condition { return r.prints(b, "consul-vip doctor || true", want) }
	r.Holds(doctor(`warning +certificate .* expires at `))

	r.Pass(time.Until(end))
	renews(time.Now().Add(24 * time.Hour)) // the agent still has its copy
	r.Await(doctor(`problem +certificate .* expired at .*\n.*\n.*then restart the agent`))
	r.Faults.KillConsul(b.Host)()
	r.Await(r.prints(b, "consul-vip status -local", `Consul: .*tls: `))
	r.Await(doctor(`problem +agent .*\n.*\n.*LoadCredential=`))

	b.Restart()
	r.Await(doctor(`ok +certificate`))
	r.AwaitWithin(2*scene.Soon, r.prints(b, "consul-vip status -token-file="+tokenFile, "held"))
	export := r.followsStatus(b)

	r.does(b, withoutHTTP)
	r.Holds(doctor(regexp.QuoteMeta(export)))
	r.Holds(r.prints(b, "! setpriv --reuid=nobody consul-vip status 2>&1", `does Consul need TLS\?`))
	r.does(b, withHTTP)
	r.Faults.KillConsul(b.Host)
	out := r.does(b, export+"! consul-vip status 2>&1")
	r.True(strings.HasPrefix(out, "consul-vip: Consul does not answer"), out)
	r.NotContains(out, "TLS")
}
