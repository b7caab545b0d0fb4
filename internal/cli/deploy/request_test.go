package deploy

import (
	"bytes"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/time/rate"
)

// refusing is a proxy that answers with its own page whenever status does not return 0.
func refusing(nomad http.Handler, status func(*http.Request) int) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if code := status(r); code != 0 {
			http.Error(w, "<html>\r\n<body>no</body>\r\n</html>", code)
			return
		}
		nomad.ServeHTTP(w, r)
	})
}

func TestRequestsThatAProxyTurnsAwayAreSentAgain(t *testing.T) {
	for _, code := range []int{http.StatusTooManyRequests, http.StatusServiceUnavailable} {
		inLatestRelease(t, func(t *testing.T, m *model) {
			limit := rate.NewLimiter(8, 1)
			proxy := refusing(m.handler(), func(*http.Request) int { return pick(limit.Allow(), 0, code) })
			u, _ := m.updateThrough(proxy, "better")
			require.NoError(t, u.Run(t.Context()))
			u, _ = m.updateThrough(proxy, unfit)
			require.ErrorContains(t, u.Run(t.Context()), "the job is reverted, because h1 can no longer serve")
			assert.Equal(t, everywhere("better"), m.running())
		})
	}
}

func TestErrorOfARequestHasOneLine(t *testing.T) {
	const failed = "nothing has changed: having Nomad read the job: "
	for code, want := range map[int]string{
		http.StatusServiceUnavailable: failed + "503 Service Unavailable; check that NOMAD_ADDR leads to Nomad",
		http.StatusNotFound:           failed + "404 Not Found; check that NOMAD_ADDR leads to Nomad",
		http.StatusForbidden:          failed + "403 Forbidden; NOMAD_TOKEN needs the capability submit-job",
	} {
		synctest.Test(t, func(t *testing.T) {
			u, _ := newModel(t, release{}).updateThrough(refusing(nil, func(*http.Request) int { return code }), "better")
			assert.EqualError(t, u.Run(t.Context()), want)
		})
	}
}

func TestRequestThatHangsIsExplained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(t, release{})
		u, out := m.updateThrough(refusing(m.handler(), func(*http.Request) int {
			time.Sleep(quietTime + time.Second)
			return http.StatusInternalServerError
		}), "better")
		require.Error(t, u.Run(t.Context()))
		assert.Equal(t, "Waiting for Nomad: it has not answered yet\n", out.String())
	})
}

func TestConsulTokenIsSentOnlyOnDemand(t *testing.T) {
	const token = "the-operators-token"
	for _, demands := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			m := newModel(t, release{})
			nomad, sent := m.handler(), false
			front := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				body, _ := io.ReadAll(r.Body)
				r.Body = io.NopCloser(bytes.NewReader(body))
				has := strings.Contains(string(body), `"ConsulToken":"`+token)
				sent = sent || has
				if demands && !has && (r.URL.Path == "/v1/jobs" || strings.HasSuffix(r.URL.Path, "/revert")) {
					http.Error(w, "job-submitter consul token denied: missing consul token", http.StatusInternalServerError)
					return
				}
				nomad.ServeHTTP(w, r)
			})
			u, _ := m.updateThrough(front, unfit)
			if demands {
				assert.Regexp(t, "^nothing has changed: .*missing consul token.*set CONSUL_HTTP_TOKEN", u.Run(t.Context()))
			}
			u.Nomad.ConsulToken = token
			require.ErrorContains(t, u.Run(t.Context()), "the job is reverted")
			assert.Equal(t, demands, sent)
		})
	}
}
