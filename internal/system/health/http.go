package health

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/consul-vip/consul-vip/config"
)

// maxBody is how much of an answer is searched for the expected text, in bytes.
const maxBody = 64 << 10

// httpChecker gets a URL. Each run opens a new connection, so a service that accepts no
// connections is unfit.
func httpChecker(dial Dial, c config.Check) checker {
	client := &siteClient{check: c, dial: dial}
	return func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.HTTP, nil)
		if err != nil {
			return withoutSecrets(err)
		}
		req.Header.Set("User-Agent", "consul-vip")
		for name, value := range c.Header {
			if strings.EqualFold(name, "Host") {
				req.Host = value
				continue
			}
			req.Header.Set(name, value)
		}
		resp, err := client.get(req)
		if wrong, ok := errors.AsType[x509.HostnameError](err); ok && wrong.Host != req.URL.Hostname() {
			return errors.New("tls: the certificate is not valid for the Host header") // a header's value is not published
		}
		if err != nil {
			return withoutSecrets(err)
		}
		defer resp.Body.Close()
		return verifyResponse(c, resp)
	}
}

// statusError is the status of a response that does not pass. It leaves out the service's own words, which may quote the request.
type statusError int

func (s statusError) Error() string {
	return strings.TrimSpace(fmt.Sprintln("status", int(s), http.StatusText(int(s))))
}

// verifyResponse checks the status and the body of a response.
func verifyResponse(c config.Check, resp *http.Response) error {
	switch {
	case c.ExpectStatus != 0:
		if resp.StatusCode != c.ExpectStatus {
			return fmt.Errorf("%w, expected %d", statusError(resp.StatusCode), c.ExpectStatus)
		}
		return nil
	case resp.StatusCode/100 != 2:
		return statusError(resp.StatusCode)
	case c.ExpectText == "":
		return nil
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxBody))
	if !bytes.Contains(body, []byte(c.ExpectText)) {
		return errors.Join(fmt.Errorf("the answer does not contain %q", c.ExpectText), withoutSecrets(err))
	}
	return nil
}

// withoutSecrets returns what may be published of an error of net/http, or nil for nil. Such an error quotes the URL, and
// often a malformed answer, which may echo the request. So only the kinds that are known to quote neither pass.
func withoutSecrets(err error) error {
	if request, ok := errors.AsType[*url.Error](err); ok {
		err = request.Err
	}
	if network, ok := errors.AsType[*net.OpError](err); ok {
		return network
	}
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("the service closed the connection")
	case err == nil, harmless.MatchString(err.Error()):
		return err
	}
	return errors.New("the answer is not valid HTTP")
}

// harmless matches errors that have no type of their own. The last one names the header, but not its value.
var harmless = regexp.MustCompile(`^(tls: |http: server |net/http: invalid header field value for )`)
