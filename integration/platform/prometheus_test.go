package platform

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// scraped is the configuration of an instance for Prometheus. The check looks for a file in the
// directory.
const scraped = `
check "web" {
  command = ["test", "-e", "%s/fit"]
}
hook "notify" {
  on      = ["acquired", "released"]
  command = ["true"]
}
pool "default" { addresses = [%q] }
`

// startScraped starts an instance on a host which Prometheus finds by the shipped
// configuration. It returns the file that makes it fit.
func startScraped(s *scene.Scene, h *lab.Host, pooled netip.Addr) (p *lab.Process, fit string) {
	s.T.Helper()
	fit, err := h.WriteFile(filepath.Join(s.Name, "fit"), nil)
	s.NoError(err)
	hcl := s.HTTP.Listening() + s.Head(scene.Config{}) + scene.GroupBlock("front", `require = ["web"]`, s.VIPs...) + fmt.Sprintf(scraped, filepath.Dir(fit), pooled)
	own := fmt.Sprintf("service = %q", s.Name)
	s.Contains(hcl, own)
	return s.StartFrom(h, s.Configure(h, strings.Replace(hcl, own, `service = "consul-vip"`, 1))), fit
}

// prometheus is a Prometheus with the shipped configuration.
type prometheus struct {
	s       *scene.Scene
	client  http.Client
	cluster string // the label of the scene's instances
}

// sample is a series with its value now.
type sample struct {
	Metric map[string]string `json:"metric"`
	Value  [2]any            `json:"value"` // the time, and the value as text
}

// startPrometheus starts one on a host. It differs from the shipped one only in its intervals.
func startPrometheus(s *scene.Scene, h *lab.Host) *prometheus {
	s.T.Helper()
	bin, err := lab.Prometheus.Provide(s.T.Context(), os.Stderr) // here, because the build takes minutes and no other test needs it
	s.NoError(err)
	var file string
	for _, name := range []string{"alerts.yml", "prometheus.yml"} {
		text := strings.ReplaceAll(scene.Example(s.T.T, name), "_interval: 15s", "_interval: 500ms")
		file, err = h.WriteFile(filepath.Join(s.Name, name), []byte(text))
		s.NoError(err)
	}
	s.Launch(h, "prometheus", lab.Command{Args: []string{
		bin, "--config.file=" + file, "--storage.tsdb.path=" + filepath.Join(filepath.Dir(file), "data"), "--web.listen-address=127.0.0.1:9090",
	}})
	return prometheusOn(s, h, "dc1/"+s.Name)
}

// prometheusOn returns the Prometheus that runs on a host, and labels the scene's agents with this cluster.
func prometheusOn(s *scene.Scene, h *lab.Host, cluster string) *prometheus {
	return &prometheus{s, http.Client{Timeout: scene.Soon, Transport: &http.Transport{DisableKeepAlives: true, DialContext: h.Dial}}, cluster}
}

// query returns the samples of an expression.
func (p *prometheus) query(expr string) ([]sample, error) {
	resp, err := p.client.Get("http://127.0.0.1:9090/api/v1/query?query=" + url.QueryEscape(expr))
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	var answer struct {
		Error string
		Data  struct{ Result []sample }
	}
	if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil {
		return nil, fmt.Errorf("%s: %w", resp.Status, err)
	}
	if answer.Error != "" {
		return nil, errors.New(answer.Error)
	}
	return answer.Data.Result, nil
}

// says is met when an expression about the scene's cluster, which is %[1]q there, has just
// these values, by instance.
func (p *prometheus) says(expr string, want map[string]string) scene.Condition {
	expr = fmt.Sprintf(expr, p.cluster)
	return scene.Expect(fmt.Sprintf("%v for %s", want, expr), func() error {
		samples, err := p.query(expr)
		got := map[string]string{}
		for _, s := range samples {
			got[s.Metric["instance"]] = fmt.Sprint(s.Value[1])
		}
		if err == nil && fmt.Sprint(got) != fmt.Sprint(want) {
			err = fmt.Errorf("%v", samples)
		}
		return err
	})
}

// hasData is met when an expression has a value that is a number.
func (p *prometheus) hasData(expr string) scene.Condition {
	return scene.Expect("data for "+expr, func() error {
		samples, err := p.query(expr)
		if err == nil && !slices.ContainsFunc(samples, func(s sample) bool { return s.Value[1] != "NaN" }) {
			err = fmt.Errorf("%v", samples)
		}
		return err
	})
}

// TestPrometheus has a real Prometheus find the instances by the shipped configuration,
// evaluate the shipped alerts, and answer every query of the shipped dashboard.
func TestPrometheus(t *testing.T) {
	t.Parallel()
	s := scene.NewWithClients(t)
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	pooled := scene.IPv4.Next()
	owner, _ := startScraped(s, h1, pooled)
	s.Await(scene.InState(owner, "active"))
	startScraped(s, h2, pooled)
	_, fit := startScraped(s, h3, pooled)
	s.Await(s.Store.MemberOn(h2))
	s.Await(s.Store.MemberOn(h3))

	p := startPrometheus(s, s.ConsulServers[0])
	everyone := map[string]string{"h1": "1", "h2": "1", "h3": "1"}
	s.AwaitWithin(2*scene.Soon, p.says(`up{cluster=%q}`, everyone))
	s.Await(p.says(`consul_vip_candidate{cluster=%q}`, everyone))
	s.Await(p.says(`sum(consul_vip_owner{cluster=%q})`, map[string]string{"": "1"}))

	s.NoError(os.Remove(fit))
	s.Await(p.says(`ALERTS{cluster=%q, alertname="ConsulVIPCheckUnfit", alertstate="pending"}`, map[string]string{"h3": "1"}))
	// An election of Consul's leader on a busy machine leaves errors behind.
	s.Await(p.says(`ALERTS{cluster=%q, alertname!~"ConsulVIP(CheckUnfit|ConsulErrors)"}`, nil))

	s.CLI.Succeed(h1, "move", s.VIP.String(), "-to=h2")
	s.Await(p.says(`consul_vip_owner{cluster=%q}`, map[string]string{"h1": "0", "h2": "1", "h3": "0"}))
	s.Await(p.says(`sum(consul_vip_transitions_total{cluster=%q, instance="h2", reason=~"acquired|transferred|host_dead"}) > bool 0`, map[string]string{"": "1"}))

	s.Services.Register(h1, "web", api.HealthPassing, scene.AddressTag(pooled))
	for _, selector := range regexp.MustCompile(`\bconsul_vip_\w+(\{.*?\})?`).FindAllString(scene.Example(t, "alerts.yml"), -1) {
		if selector != "consul_vip_"+certificateDue { // this Consul asks for no certificate; TestLifeOfACertificate reads the series
			s.Await(p.hasData(selector))
		}
	}
	for _, expr := range p.dashboard() {
		s.Await(p.hasData(expr))
	}
	metrics := fmt.Sprintf("curl -sS --fail http://127.0.0.1:%d/metrics | promtool check metrics 2>&1", s.HTTPPort)
	out, err := h1.Run(t.Context(), lab.Command{Args: []string{"sh", "-c", metrics}})
	s.NoError(err, "%s", out)
	s.Empty(string(out), "complaints of promtool")
}

// dashboard returns the queries of the dashboard's panels and variables, with the values that
// a user may have chosen.
func (p *prometheus) dashboard() (queries []string) {
	p.s.T.Helper()
	var d struct {
		Panels []struct {
			Targets []struct{ Expr string }
		}
		Templating struct {
			List []struct{ Definition string }
		}
	}
	p.s.NoError(json.Unmarshal([]byte(scene.Example(p.s.T.T, "grafana.json")), &d))
	for _, panel := range d.Panels {
		for _, target := range panel.Targets {
			queries = append(queries, target.Expr)
		}
	}
	for _, v := range d.Templating.List {
		if selector := regexp.MustCompile(`^label_values\((.*), \w+\)$`).FindStringSubmatch(v.Definition); selector != nil {
			queries = append(queries, selector[1])
		}
	}
	p.s.Greater(len(queries), 20)
	chosen := strings.NewReplacer("$cluster", p.cluster, "$vip", p.s.VIP.String(), "$instance", "h1|h2|h3", "$__rate_interval", "1h")
	for i := range queries {
		queries[i] = chosen.Replace(queries[i])
		p.s.NotContains(queries[i], "$")
	}
	return queries
}
