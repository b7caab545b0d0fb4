package consul

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"syscall"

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
	return failed && op.Op != tlsAlert || errors.Is(request, context.DeadlineExceeded) || errors.Is(request, io.EOF)
}

// tlsAlert is the operation of a [net.OpError] by which the other side refuses a TLS handshake.
const tlsAlert = "remote error"

// IsUnanswered reports whether a request got no answer at all, as also happens at a wrong address.
func IsUnanswered(err error) bool { return errors.As(err, new(*url.Error)) && IsOutage(err) }

// IsTLSFailure reports whether one side has refused the other's certificate, or only one of them speaks TLS.
func IsTLSFailure(err error) bool {
	op, failed := errors.AsType[*net.OpError](err)
	return failed && op.Op == tlsAlert || errors.As(err, new(*tls.CertificateVerificationError)) ||
		errors.Is(err, http.ErrSchemeMismatch) || sentToHTTPS(err)
}

// MayNeedTLS reports whether a plain request has failed as it does if Consul speaks only HTTPS: its port for HTTP is closed, or
// the request went to the other port.
func MayNeedTLS(err error) bool {
	request, sent := errors.AsType[*url.Error](err)
	return sent && strings.HasPrefix(request.URL, "http://") && errors.Is(err, syscall.ECONNREFUSED) || sentToHTTPS(err)
}

// sentToHTTPS recognizes the answer of a Go server to a plain request at a port for TLS.
func sentToHTTPS(err error) bool {
	status, refused := errors.AsType[api.StatusError](err)
	return refused && status.Code == http.StatusBadRequest && strings.Contains(status.Body, "HTTPS server")
}

// Plain returns the text of an error for people. It leaves out the URL, which may have a session's ID, and the words
// in which Consul's client wraps an outage. It returns "" for nil.
func Plain(err error) string {
	if err == nil {
		return ""
	}
	request, sent := errors.AsType[*url.Error](err)
	if sent {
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

// unanswered says for people why a request has no answer, and names the host that did not answer.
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
