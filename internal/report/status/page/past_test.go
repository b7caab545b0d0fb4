package page

import (
	"fmt"
	"io"
	"math"
	"net/http"
	"runtime/debug"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/report/history"
	"github.com/consul-vip/consul-vip/internal/report/status"
	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
	"github.com/consul-vip/consul-vip/lease/consul"
)

const (
	// smallestJob is Go's memory limit in a job of 40 MB.
	smallestJob = 36 << 20
	fullJournal = 256 << 10

	tooLongNote  = "the history is too long"
	timelineHead = "Who had each address"
)

// meter is the way to Consul. It counts the bytes that the client reads.
type meter struct {
	http.RoundTripper
	broken bool
	read   int
}

func (m *meter) Write(p []byte) (int, error) {
	m.read += len(p)
	return len(p), nil
}

func (m *meter) RoundTrip(r *http.Request) (*http.Response, error) {
	if m.broken {
		return nil, io.ErrUnexpectedEOF
	}
	resp, err := m.RoundTripper.RoundTrip(r)
	if err == nil {
		resp.Body = struct {
			io.Reader
			io.Closer
		}{io.TeeReader(resp.Body, m), resp.Body}
	}
	return resp, err
}

// pastRig is the page of an agent whose only address has last moved from h2 to h1.
type pastRig struct {
	t      *testing.T
	agent  *Agent
	consul *simconsul.Consul
	meter  meter
}

// withMemoryLimit sets the limit of the whole process, so its callers must not be parallel tests.
func withMemoryLimit(t *testing.T, limit int64, test func(t *testing.T, r *pastRig)) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(limit))
	synctest.Test(t, func(t *testing.T) {
		r := &pastRig{t: t, consul: simconsul.New(t)}
		api, closeAPI := r.consul.Client(func(base http.RoundTripper) http.RoundTripper {
			r.meter.RoundTripper = base
			return consul.Transport(&r.meter)
		})
		defer closeAPI()
		store := consul.New(api, nil)
		defer store.Close()
		keys := fixture.KeysWith(map[string][2]string{
			"p/.members/h1":    {`{"node":"h1","vips":{"10.0.0.1":100}}`, "s1"},
			"p/10.0.0.1/.lock": {`{"state":"held","node":"h1","session":"s1","since":"1999-06-01T00:00:00Z","moved":{"from":"h2"}}`, "s1"},
		})
		r.agent = &Agent{Source: fixed{status.Snapshot{Prefix: "p", Keys: keys, Consul: status.Consul{Answers: true}}}, History: store}
		test(t, r)
	})
}

// writeJournals gives the former owners retired0, retired1 and so on a journal of a size.
func (r *pastRig) writeJournals(hosts, size int) {
	for i := range hosts {
		text := fmt.Sprintf(`{"entries":[{"kind":"acquired","time":"1999-01-01T00:%02d:00Z","to":"retired%[1]d","addresses":["10.0.0.1"]}]}`, i)
		require.NoError(r.t, r.consul.Cluster.Put(fmt.Sprint("p.history/retired", i), text+strings.Repeat(" ", size-len(text))))
	}
}

// shown returns the text of the page after its next read of the journals.
func (r *pastRig) shown() string {
	time.Sleep(atRest)
	r.meter.read = 0
	v, err := r.agent.View(r.t.Context())
	require.NoError(r.t, err)
	return textIn((*edition)(nil).next(v).sections...)
}

func (r *pastRig) showsWholeHistory(when string) {
	r.t.Helper()
	text := r.shown()
	assert.Contains(r.t, text, "retired1", when)
	assert.Contains(r.t, text, timelineHead, when)
	assert.NotContains(r.t, text, "Only the last move", when)
}

func (r *pastRig) showsLastMove(when string) {
	r.t.Helper()
	text := r.shown()
	assert.Contains(r.t, text, tooLongNote, when)
	assert.Contains(r.t, text, "h2 → h1", when)
	assert.NotContains(r.t, text, "retired", "%s: the journals of an earlier read are outdated", when)
	assert.NotContains(r.t, text, timelineHead, "%s: the earlier owners are not known", when)
}

func TestAHistoryBeyondTheMemoryLimitIsNotRead(t *testing.T) {
	withMemoryLimit(t, smallestJob, func(t *testing.T, r *pastRig) {
		r.writeJournals(2, fullJournal)
		r.showsWholeHistory("with two full journals")

		r.writeJournals(12, fullJournal)
		r.showsLastMove("with twelve")
		assert.Less(t, r.meter.read, 2<<20, "bytes read of 4 MB")

		r.meter.broken = true
		r.showsLastMove("after a failed read")
		r.meter.broken = false

		journals, err := history.Read(t.Context(), r.agent.History, "p")
		require.NoError(t, err)
		assert.Len(t, journals, 12, "only the page has the limit")

		r.writeJournals(12, 1<<10)
		r.showsWholeHistory("after the journals have shrunk")
	})
}

func TestWithoutAMemoryLimitALongHistoryIsShown(t *testing.T) {
	withMemoryLimit(t, math.MaxInt64, func(_ *testing.T, r *pastRig) {
		r.meter.broken = true
		assert.Contains(r.t, r.shown(), io.ErrUnexpectedEOF.Error())
		r.meter.broken = false

		r.writeJournals(12, fullJournal)
		r.showsWholeHistory("with twelve full journals")

		r.meter.broken = true
		r.showsWholeHistory("after a failed read")
	})
}
