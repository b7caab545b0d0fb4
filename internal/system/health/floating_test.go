package health

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
)

var noneFloats Floating = func(netip.Addr) bool { return false }

func TestNameOfAFloatingAddress(t *testing.T) {
	page := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	plain, secure := httptest.NewServer(page), httptest.NewTLSServer(page)
	defer plain.Close()
	defer secure.Close()
	byName := func(target string) string { return strings.Replace(target, "127.0.0.1", "localhost", 1) }
	for _, c := range []config.Check{
		{HTTP: byName(plain.URL)}, {HTTP: byName(secure.URL), TLSSkipVerify: true}, {TCP: byName(plain.Listener.Addr().String())},
	} {
		c.Timeout = time.Minute
		assert.True(t, Once(t.Context(), c, nil, netip.Addr.Is6).Fit, "%+v with another address", c)
		state := Once(t.Context(), c, nil, netip.Addr.IsLoopback)
		assert.False(t, state.Fit, c)
		assert.Regexp(t, `^(127\.0\.0\.1|::1) is a floating address, .* header = { Host = "NAME" }$`, state.Reason)
	}
}
