package status

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/lib/liveness"
	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
)

// agent is a source with a fixed snapshot.
type agent struct {
	snapshot Snapshot
	failed   error
	ready    error
}

func (a *agent) Snapshot(context.Context) (*Snapshot, error) { return &a.snapshot, a.failed }

func (a *agent) Ready(context.Context) error { return a.ready }

// withVIPs has this many addresses.
func withVIPs(n int) *agent {
	a := &agent{snapshot: Snapshot{
		Hold: 28500 * time.Millisecond, Keys: fixture.OwnedBy(fixture.OwnerHost, "s2", 5), ReloadFailed: "no",
		Checks: []Check{{Name: "db"}, {Name: "web", Fit: true, Flapping: true}},
		Groups: []Group{{Name: "web", Addresses: []string{"10.77.0.1"}}},
		Counters: Counters{
			HostCheckMisses: map[string]uint64{"h2": 7},
			Frames:          map[string]uint64{"claim": 2, "probe": 100},
			ConsulErrors:    map[string]uint64{"watch": 1, "write": 0},
			Hooks:           map[string]Runs{"notify": {Succeeded: 3, Failed: 1}},
			Reloads:         Runs{Failed: 1},
		},
	}}
	for i := range n {
		v := Address{VIP: fmt.Sprintf("10.77.%d.%d", i/250, 1+i%250), Serving: i%3 == 0, Candidate: true, Announcements: 9}
		v.Transitions[TookFromDead] = 1
		a.snapshot.Addresses = append(a.snapshot.Addresses, v)
	}
	return a
}

// handler serves an agent whose loops turn.
func handler(a *agent, loops *liveness.Loops) http.Handler {
	return Handler(a, nil, NewMetrics("1.2.3"), loops)
}

// get returns the answer to a GET request.
func get(h http.Handler, path string) (code int, body string) {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	return w.Code, w.Body.String()
}

func TestMetrics(t *testing.T) {
	a := withVIPs(2)
	m := NewMetrics("1.2.3")
	m.TookOver(Prove, 3*time.Millisecond)
	m.Renewed(2 * time.Millisecond)
	code, body := get(Handler(a, nil, m, nil), "/metrics")
	require.Equal(t, http.StatusOK, code)
	for _, line := range []string{
		`consul_vip_build_info{version="1.2.3"} 1`,
		`consul_vip_owner{vip="10.77.0.1"} 1`,
		`consul_vip_owner{vip="10.77.0.2"} 0`,
		`consul_vip_transitions_total{vip="10.77.0.1",reason="host_dead"} 1`,
		`consul_vip_transitions_total{vip="10.77.0.2",reason="conflict"} 0`,
		`consul_vip_hold_seconds 28.5`,
		`consul_vip_members 2`,
		`consul_vip_check_fit{check="db"} 0`,
		`consul_vip_check_fit{check="web"} 1`,
		`consul_vip_check_flapping{check="db"} 0`,
		`consul_vip_check_flapping{check="web"} 1`,
		`consul_vip_hook_runs_total{hook="notify",result="failure"} 1`,
		`consul_vip_config_last_reload_successful 0`,
		`consul_vip_frames_total{verdict="probe"} 100`,
		`consul_vip_takeover_seconds_bucket{phase="prove",le="0.005"} 1`,
		`consul_vip_takeover_seconds_count{phase="detect"} 0`,
		`consul_vip_renewal_seconds_count 1`,
		`# TYPE consul_vip_transitions_total counter`,
		`# TYPE go_goroutines gauge`,
	} {
		require.Contains(t, body, line+"\n")
	}
	problems, err := promlint.New(strings.NewReader(body)).Lint()
	require.NoError(t, err)
	require.Empty(t, problems)
}

// Without facts a scrape fails, so that Prometheus does not take the rest for all.
func TestMetricsWithoutFacts(t *testing.T) {
	code, body := get(handler(&agent{failed: errors.New("the agent is busy")}, nil), "/metrics")
	require.Equal(t, http.StatusInternalServerError, code)
	require.Contains(t, body, "the agent is busy")
}

// Names that others have chosen stay one label each.
func TestMetricsOfStrangeNames(t *testing.T) {
	const name = "a\"} 1\nb\\n{"
	a := withVIPs(1)
	a.snapshot.Counters.HostCheckMisses = map[string]uint64{name: 7}
	misses := scrape(t, a)["consul_vip_host_check_misses_total"].GetMetric()
	require.Len(t, misses, 1)
	require.Equal(t, name, misses[0].Label[0].GetValue())
	require.EqualValues(t, 7, misses[0].Counter.GetValue())
}

// An agent without checks, hooks and other members has fewer families.
func TestMetricsOfLittle(t *testing.T) {
	code, body := get(handler(&agent{}, nil), "/metrics")
	require.Equal(t, http.StatusOK, code)
	require.Contains(t, body, "\nconsul_vip_hold_seconds 0\n")
	require.Contains(t, body, "\nprocess_open_fds ")
}

// TestScrapesAreSeparate has scrapes follow each other, and run at the same time: each shows
// the facts of its moment, and nothing of another one.
func TestScrapesAreSeparate(t *testing.T) {
	ours := func(h http.Handler) string {
		_, body := get(h, "/metrics")
		var lines strings.Builder
		for line := range strings.Lines(body) {
			if strings.HasPrefix(line, "consul_vip_") {
				lines.WriteString(line)
			}
		}
		return lines.String()
	}
	a := withVIPs(500)
	h := handler(a, nil)
	require.Contains(t, ours(h), `consul_vip_owner{vip="10.77.1.250"} 0`)
	a.snapshot = withVIPs(3).snapshot
	a.snapshot.Checks = []Check{{Name: "x", Fit: true}}
	want := ours(handler(a, nil))
	var running sync.WaitGroup
	for range 8 {
		running.Go(func() {
			for range 20 {
				assert.Equal(t, want, ours(h))
			}
		})
	}
	running.Wait()
}

func BenchmarkScrape(b *testing.B) {
	h := handler(withVIPs(1000), nil)
	b.ReportAllocs()
	for b.Loop() {
		w := &discard{header: http.Header{}}
		h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
		b.ReportMetric(float64(w.n), "bytes/scrape")
	}
}

type discard struct {
	header http.Header
	n      int
}

func (d *discard) Header() http.Header         { return d.header }
func (d *discard) WriteHeader(int)             {}
func (d *discard) Write(p []byte) (int, error) { d.n += len(p); return io.Discard.Write(p) }
