package integration

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// scraped is the configuration of an instance for Prometheus. The check looks for a file in the
// directory.
const scraped = `
check "web" {
  command  = ["test", "-e", "%s/fit"]
  interval = "500ms"
  timeout  = "450ms"
  rise     = 1
}
hook "notify" {
  on      = ["acquired", "released"]
  command = ["true"]
}
`

// startScraped starts an instance on a host which Prometheus finds by the shipped
// configuration. It returns the file that makes it fit.
func (s *scene) startScraped(h *lab.Host) (p *lab.Process, fit string) {
	s.t.Helper()
	fit, err := h.WriteFile(filepath.Join(s.name, "fit"), nil)
	s.NoError(err)
	hcl := s.listening() + s.head(config{}) + groupBlock("front", `require = ["web"]`, s.vips...) + fmt.Sprintf(scraped, filepath.Dir(fit))
	own := fmt.Sprintf("service = %q", s.name)
	s.Contains(hcl, own)
	return s.startFrom(h, s.configure(h, strings.Replace(hcl, own, `service = "consul-vip"`, 1))), fit
}

// prometheus is a Prometheus with the shipped configuration.
type prometheus struct {
	s       *scene
	client  http.Client
	cluster string // the label of the scene's instances
}

// sample is a series with its value now.
type sample struct {
	Metric map[string]string `json:"metric"`
	Value  [2]any            `json:"value"` // the time, and the value as text
}

// startPrometheus starts one on a host. It differs from the shipped one only in its intervals.
func (s *scene) startPrometheus(h *lab.Host) *prometheus {
	s.t.Helper()
	bin, err := lab.Prometheus.Find()
	s.NoError(err)
	var file string
	for _, name := range []string{"alerts.yml", "prometheus.yml"} {
		text := strings.ReplaceAll(example(s.t.T, name), "_interval: 15s", "_interval: 500ms")
		file, err = h.WriteFile(filepath.Join(s.name, name), []byte(text))
		s.NoError(err)
	}
	s.launch(h, "prometheus", lab.Command{Args: []string{
		bin, "--config.file=" + file, "--storage.tsdb.path=" + filepath.Join(filepath.Dir(file), "data"), "--web.listen-address=127.0.0.1:9090",
	}})
	return s.prometheusOn(h, "dc1/"+s.name)
}

// prometheusOn returns the Prometheus that runs on a host, and labels the scene's agents with this cluster.
func (s *scene) prometheusOn(h *lab.Host, cluster string) *prometheus {
	return &prometheus{s, http.Client{Timeout: soon, Transport: &http.Transport{DisableKeepAlives: true, DialContext: h.Dial}}, cluster}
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
func (p *prometheus) says(expr string, want map[string]string) condition {
	expr = fmt.Sprintf(expr, p.cluster)
	return condition{fmt.Sprintf("%v for %s", want, expr), func() error {
		samples, err := p.query(expr)
		got := map[string]string{}
		for _, s := range samples {
			got[s.Metric["instance"]] = fmt.Sprint(s.Value[1])
		}
		if err == nil && fmt.Sprint(got) != fmt.Sprint(want) {
			err = fmt.Errorf("%v", samples)
		}
		return err
	}}
}

// hasData is met when an expression has a value that is a number.
func (p *prometheus) hasData(expr string) condition {
	return condition{"data for " + expr, func() error {
		samples, err := p.query(expr)
		if err == nil && !slices.ContainsFunc(samples, func(s sample) bool { return s.Value[1] != "NaN" }) {
			err = fmt.Errorf("%v", samples)
		}
		return err
	}}
}

// TestPrometheus has a real Prometheus find the instances by the shipped configuration,
// evaluate the shipped alerts, and answer every query of the shipped dashboard.
func TestPrometheus(t *testing.T) {
	t.Parallel()
	s := newClientsScene(t)
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	owner, _ := s.startScraped(h1)
	s.await(inState(owner, "active"))
	s.startScraped(h2)
	_, fit := s.startScraped(h3)
	s.await(s.memberOn(h2))
	s.await(s.memberOn(h3))

	p := s.startPrometheus(s.ConsulServers[0])
	everyone := map[string]string{"h1": "1", "h2": "1", "h3": "1"}
	s.awaitWithin(2*soon, p.says(`up{cluster=%q}`, everyone))
	s.await(p.says(`consul_vip_candidate{cluster=%q}`, everyone))
	s.await(p.says(`sum(consul_vip_owner{cluster=%q})`, map[string]string{"": "1"}))

	s.NoError(os.Remove(fit))
	s.await(p.says(`ALERTS{cluster=%q, alertname="ConsulVIPCheckUnfit", alertstate="pending"}`, map[string]string{"h3": "1"}))
	// An election of Consul's leader on a busy machine leaves errors behind.
	s.await(p.says(`ALERTS{cluster=%q, alertname!~"ConsulVIP(CheckUnfit|ConsulErrors)"}`, nil))

	s.succeed(h1, "move", s.vip.String(), "-to=h2")
	s.await(p.says(`consul_vip_owner{cluster=%q}`, map[string]string{"h1": "0", "h2": "1", "h3": "0"}))
	s.await(p.says(`sum(consul_vip_transitions_total{cluster=%q, instance="h2", reason=~"acquired|transferred|host_dead"}) > bool 0`, map[string]string{"": "1"}))

	for _, selector := range regexp.MustCompile(`\bconsul_vip_\w+(\{.*?\})?`).FindAllString(example(t, "alerts.yml"), -1) {
		s.await(p.hasData(selector))
	}
	for _, expr := range p.dashboard() {
		s.await(p.hasData(expr))
	}
	metrics := fmt.Sprintf("curl -sS --fail http://127.0.0.1:%d/metrics | promtool check metrics 2>&1", s.httpPort)
	out, err := h1.Run(t.Context(), lab.Command{Args: []string{"sh", "-c", metrics}})
	s.NoError(err, "%s", out)
	s.Empty(string(out), "complaints of promtool")
}

// dashboard returns the queries of the dashboard's panels and variables, with the values that
// a user may have chosen.
func (p *prometheus) dashboard() (queries []string) {
	p.s.t.Helper()
	var d struct {
		Panels []struct {
			Targets []struct{ Expr string }
		}
		Templating struct {
			List []struct{ Definition string }
		}
	}
	p.s.NoError(json.Unmarshal([]byte(example(p.s.t.T, "grafana.json")), &d))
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
	chosen := strings.NewReplacer("$cluster", p.cluster, "$vip", p.s.vip.String(), "$instance", "h1|h2|h3",
		"$__interval", "1h", "$__rate_interval", "1h")
	for i := range queries {
		queries[i] = chosen.Replace(queries[i])
		p.s.NotContains(queries[i], "$")
	}
	return queries
}
