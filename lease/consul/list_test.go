package consul

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/lease/state"
)

// A part of a list must not pass for the whole: an owner would take its lock for deleted.
func TestABrokenList(t *testing.T) {
	for _, body := range []string{``, `[{"Key":"p/a/.lock"}`, `[{"Key":7}]`, `{}`, `[null]`} {
		c := answering{http.StatusOK, http.Header{"X-Consul-Index": {"7"}}, func() io.Reader { return strings.NewReader(body) }}.client(t)
		_, err := c.List(t.Context(), state.NewKeys("p"))
		assert.Error(t, err, body)
		c.Close()
	}
}
