package consul

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAbsences(t *testing.T) {
	noEnvironment(t)
	answers := func(status int) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }
	}
	for name, c := range map[string]struct {
		agent   http.HandlerFunc // nil: nobody listens
		timeout time.Duration
		want    int64
	}{
		"nobody listens":        {nil, time.Minute, 1},
		"the connection breaks": {func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, time.Minute, 1},
		"a proxy answers":       {answers(http.StatusBadGateway), time.Minute, 1},
		"there is no leader":    {answers(http.StatusInternalServerError), time.Minute, 0},
		"the token is refused":  {answers(http.StatusForbidden), time.Minute, 0},
		"too many connections":  {answers(http.StatusTooManyRequests), time.Minute, 0},
		"the agent is slow":     {func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }, 50 * time.Millisecond, 0},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewServer(c.agent)
			defer server.Close()
			if c.agent == nil {
				server.Close()
			}
			var flags Flags
			first, err := flags.Connect(server.URL, "", hclog.NewNullLogger())
			require.NoError(t, err)
			defer first.Close()
			second, err := flags.ConnectBeside(first, server.URL, "", hclog.NewNullLogger())
			require.NoError(t, err)
			defer second.Close()

			ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
			defer cancel()
			_, err = first.LocalServices(ctx)
			require.Error(t, err)
			assert.Equal(t, c.want, second.Absences(), err)
		})
	}
}
