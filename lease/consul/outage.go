package consul

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/hashicorp/consul/api"
)

// IsOutage reports whether a request has failed because Consul is down, has no leader or is out of reach. A refused token
// or certificate is no outage.
func IsOutage(err error) bool {
	request, sent := errors.AsType[*url.Error](err)
	if !sent {
		return HTTPStatus(err) >= http.StatusInternalServerError
	}
	op, failed := errors.AsType[*net.OpError](request)
	return failed && op.Op != "remote error" || // that is an alert of TLS
		errors.Is(request, context.DeadlineExceeded) || errors.Is(request, io.EOF)
}

// Plain returns the text of an error for people. Of an outage it has the reason, without the URL or the words
// in which Consul's client wraps it. It returns "" for nil.
func Plain(err error) string {
	if err == nil {
		return ""
	}
	request, sent := errors.AsType[*url.Error](err)
	if sent && IsOutage(err) {
		return strings.Replace(err.Error(), request.Error(), unanswered(request), 1)
	}
	status, refused := errors.AsType[api.StatusError](err)
	if !refused || status.Code < http.StatusInternalServerError {
		return err.Error()
	}
	reason := strings.TrimSpace(status.Body)
	if reason == "" {
		reason = http.StatusText(status.Code)
	}
	return strings.Replace(err.Error(), status.Error(), reason, 1)
}

// unanswered says why a request has no answer, and from where.
func unanswered(request *url.Error) string {
	u, err := url.Parse(request.URL)
	_, namesHost := errors.AsType[*net.OpError](request)
	switch {
	case namesHost, err != nil:
		return request.Err.Error()
	case errors.Is(request, io.EOF):
		return u.Host + ": connection closed"
	}
	return u.Host + ": " + strings.Replace(request.Err.Error(), context.DeadlineExceeded.Error(), "timed out", 1)
}
