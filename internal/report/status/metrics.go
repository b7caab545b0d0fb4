package status

import (
	"bufio"
	"errors"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/common/expfmt"
)

// namespace begins the names of all metrics of consul-vip.
const namespace = "consul_vip_"

// Phase is a part of a takeover.
type Phase string

// The phases, in their order.
const (
	Detect   Phase = "detect"   // from the dead host's last answer to the steal
	Acquire  Phase = "acquire"  // Consul commits the write that acquires the lock
	Prove    Phase = "prove"    // the previous owner releases the address
	Bind     Phase = "bind"     // the kernel gets the address
	Announce Phase = "announce" // until the first announcement
)

var phases = []Phase{Detect, Acquire, Prove, Bind, Announce}

// Buckets in seconds: a handover takes milliseconds, a takeover without witnesses many seconds.
var (
	takeoverBuckets = []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30}
	renewalBuckets  = []float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5}
)

// Metrics is an agent's registry. Create it with [NewMetrics]. It is safe for concurrent use.
type Metrics struct {
	registry *prometheus.Registry
	takeover *prometheus.HistogramVec
	renewal  prometheus.Histogram
}

// NewMetrics returns the metrics of an agent of this version.
func NewMetrics(version string) *Metrics {
	m := &Metrics{
		registry: prometheus.NewRegistry(),
		takeover: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: namespace + "takeover_seconds", Buckets: takeoverBuckets,
			Help: "Time that the phases of a takeover took. Each takeover counts only in the phases that it had.",
		}, []string{"phase"}),
		renewal: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: namespace + "renewal_seconds", Buckets: renewalBuckets,
			Help: "Time until Consul has answered a renewal of the session.",
		}),
	}
	for _, p := range phases {
		m.takeover.WithLabelValues(string(p)) // every series exists from the start
	}
	build := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: namespace + "build_info", ConstLabels: prometheus.Labels{"version": version},
		Help: "1, with the version of the program.",
	})
	build.Set(1)
	m.registry.MustRegister(m.takeover, m.renewal, build,
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m
}

// TookOver records how long a phase of a takeover took.
func (m *Metrics) TookOver(p Phase, took time.Duration) {
	m.takeover.WithLabelValues(string(p)).Observe(took.Seconds())
}

// Renewed records how long Consul took to answer a renewal.
func (m *Metrics) Renewed(took time.Duration) { m.renewal.Observe(took.Seconds()) }

// serve answers a scrape in Prometheus's text format. It fails without a snapshot, so that Prometheus
// does not store a partial scrape.
//
// It streams the addresses' metrics, because a [prometheus.Collector] for thousands of them would need more memory
// than the rest of the process. Compression would double the time; a thousand addresses are 700 kB.
func (m *Metrics) serve(w http.ResponseWriter, r *http.Request, source Source) {
	registered, err := m.registry.Gather()
	s, missing := snapshot(r, source)
	if err := errors.Join(err, missing); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", string(expfmt.NewFormat(expfmt.TypeTextPlain)))
	out := bufio.NewWriterSize(w, 32<<10)
	for _, f := range registered {
		if _, err := expfmt.MetricFamilyToText(out, f); err != nil {
			return // the client is gone
		}
	}
	for i := range families {
		families[i].write(out, s)
	}
	_ = out.Flush() // an error: the client is gone
}

// Reason is why an agent became, or ceased to be, the owner of an address.
type Reason int

// The reasons. The first ones begin an ownership, the others end it.
const (
	Acquired     Reason = iota // the lock was free
	Transferred                // the previous owner handed it over
	TookFromDead               // the host of the previous owner did not answer
	Released                   // given up on purpose: transferred or released
	Lost                       // the lock, the session, the link or the address was lost
	Conflict                   // another station has it
	Reasons                    // the number of reasons
)

var reasonNames = [Reasons]string{"acquired", "transferred", "host_dead", "released", "lost", "conflict"}

// String returns the reason as the metrics name it.
func (r Reason) String() string { return reasonNames[r] }
