package consul

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/consul-vip/consul-vip/internal/lib/setting"
)

// withAddressHint wraps base so that its errors say what is probably wrong with Consul's address. It returns base if the
// address looks right.
func withAddressHint(base http.RoundTripper, address string) http.RoundTripper {
	if hint := setting.ConsulAddressHint(address); hint != "" {
		return addressHint{base, hint}
	}
	return base
}

type addressHint struct {
	base http.RoundTripper
	hint string
}

var errNotAPI = errors.New("the answer is not from Consul's API")

// RoundTrip implements [http.RoundTripper].
func (a addressHint) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := a.base.RoundTrip(r)
	if err == nil && notFromAPI(resp) {
		_ = resp.Body.Close()
		err = errNotAPI
	}
	if err != nil {
		return nil, fmt.Errorf("%w (%s)", err, a.hint)
	}
	return resp, nil
}

// notFromAPI recognizes a web page, and Consul's answer to a path that it does not know. Consul's 404 for an unknown path would
// otherwise pass for an empty list of keys.
func notFromAPI(resp *http.Response) bool {
	switch resp.StatusCode {
	case http.StatusOK:
		return strings.HasPrefix(resp.Header.Get("Content-Type"), "text/html")
	case http.StatusNotFound:
		return strings.Contains(resp.Request.URL.Path, "/v1/v1/") && resp.Header.Get("X-Consul-Index") == ""
	}
	return false
}
