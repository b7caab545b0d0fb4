package scene

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strconv"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// HTTP asks the HTTP listeners of a scene's instances.
type HTTP struct{ s *Scene }

// Listening is the http block of an instance that listens at all addresses of its host.
func (api HTTP) Listening() string {
	return fmt.Sprintf("http { address = \":%d\" }\n", api.s.HTTPPort)
}

// Address is where the instances of the scene listen, as their own hosts see it.
func (api HTTP) Address() string { return fmt.Sprintf("127.0.0.1:%d", api.s.HTTPPort) }

// Try asks the instance of a host, which need not answer.
func (api HTTP) Try(h *lab.Host, path string) (code int, body string, err error) {
	return api.AskAt(h, api.Address(), path)
}

// AskAt asks a server at an address, as a host sees it.
func (api HTTP) AskAt(h *lab.Host, address, path string) (code int, body string, err error) {
	client := http.Client{Timeout: Soon, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return h.Dial(ctx, "tcp", address) },
	}}
	resp, err := client.Get("http://" + h.Name + path)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text), err
}

// Ask asks the instance of a host, which must answer.
func (api HTTP) Ask(h *lab.Host, path string) (code int, body string) {
	api.s.T.Helper()
	code, body, err := api.Try(h, path)
	api.s.NoError(err)
	return code, body
}

// Metric returns the value of a series that the instance of a host shows.
func (api HTTP) Metric(h *lab.Host, series string) float64 {
	api.s.T.Helper()
	code, body := api.Ask(h, "/metrics")
	api.s.Equal(http.StatusOK, code, body)
	found := regexp.MustCompile(`(?m)^consul_vip_` + regexp.QuoteMeta(series) + ` (\S+)$`).FindStringSubmatch(body)
	api.s.Len(found, 2, "no series %s in:\n%s", series, body)
	value, err := strconv.ParseFloat(found[1], 64)
	api.s.NoError(err)
	return value
}

// MetricIs is met when a series of the instance of a host has a value.
func (api HTTP) MetricIs(h *lab.Host, series string, value float64) Condition {
	return Expect(fmt.Sprintf("%s of %s to be %v", series, h.Name, value), func() error {
		if saw := api.Metric(h, series); saw != value {
			return fmt.Errorf("it is %v", saw)
		}
		return nil
	})
}
