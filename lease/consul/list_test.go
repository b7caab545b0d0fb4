package consul

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// A part of a list must not pass for the whole: an owner would take its lock for deleted.
func TestABrokenList(t *testing.T) {
	for _, body := range []string{``, `[{"Key":"p/a/.lock"}`, `[{"Key":7}]`, `{}`, `[null]`} {
		c := answering{http.StatusOK, http.Header{"X-Consul-Index": {"7"}}, func() io.Reader { return strings.NewReader(body) }}.client(t)
		_, err := c.List(t.Context(), kv.NewKeys("p"))
		assert.Error(t, err, body)
		c.Close()
	}
}

func TestAListThatRepeatsTheIndexIsNotDecoded(t *testing.T) {
	read := func(query, key string) (l listResult) {
		r := httptest.NewRequestWithContext(context.WithValue(t.Context(), listResultKey{}, &l), http.MethodGet, "/v1/kv/p/?"+query, nil)
		require.NoError(t, streamList(r, &http.Response{
			StatusCode: http.StatusOK, Header: http.Header{"X-Consul-Index": {"7"}},
			Body: io.NopCloser(strings.NewReader(`[{"Key":"` + key + `"}]` + "\n")),
		}))
		return l
	}
	changed, again := read("index=6", "p/a"), read("index=7", "p/a")
	assert.Len(t, changed.Pairs, 1)
	assert.False(t, changed.repeated)
	assert.Equal(t, listResult{sum: changed.sum, repeated: true}, again)
	assert.NotEqual(t, changed.sum, read("index=7", "p/b").sum)
	assert.Equal(t, changed, read("consistent", "p/a"))
}
