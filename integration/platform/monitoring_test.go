package platform

import (
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

const monitoringGuide = "guides/monitoring.md"

const monitored = `check "answers" {
  http = "http://127.0.0.1/"
}
vip "10.77.0.100" { require = ["answers"] }
http { address = ":9555" }
`

// TestMonitoringGuide fails the service on all hosts. The address keeps its owner, and yet what the guide advises must fail.
func TestMonitoringGuide(t *testing.T) {
	t.Parallel()
	r := bootRecipe(t, openPage(t, monitoringGuide+"#Without Prometheus"), lab.ClusterConfig{})
	var broken atomic.Bool
	for _, b := range r.systems {
		r.serveHTTP(b.Host, ":80", func(w http.ResponseWriter, _ *http.Request) {
			if broken.Load() {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		})
		write(b, "/etc/consul-vip/vip.hcl", monitored)
		b.Does("systemctl", "start", scene.Unit)
	}
	first, commands := r.systems[0], r.page.next("consul-vip status")
	p := r.addsAlerts(r.bootInstalled(r.Observer), "web")
	r.Await(r.prints(first, commands, "held"))

	broken.Store(true)
	advice := regexp.MustCompile(`Set up at least.*`).FindString(scene.ReadFile(t, "../../docs", monitoringGuide))
	r.Await(p.says(`group(ALERTS{cluster=%q, alertstate="firing", alertname=~"`+
		strings.Join(regexp.MustCompile(`ConsulVIP\w+`).FindAllString(advice, -1), "|")+`"})`, map[string]string{"": "1"}))
	r.Await(r.prints(first, "! consul-vip status", `(?s) held .*h\d, h\d, h\d are not fit`))
	_, err := r.shell(first, commands)
	r.ErrorContains(err, "the owner fails a check")
}
