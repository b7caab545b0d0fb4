package consul

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
)

// Operation is a kind of request to Consul.
type Operation int

// The operations.
const (
	operationWatch   Operation = iota // a blocking query for the keys
	operationRead                     // a read of keys that does not block
	operationWrite                    // a transaction
	operationRenew                    // a renewal of the session
	operationSession                  // everything else about sessions
	operationCheck                    // a refresh of the check of this process
	operationAgent                    // everything else that the local agent is asked
	operations                        // the number of operations
)

var operationNames = [operations]string{"watch", "read", "write", "renew", "session", "check", "agent"}

// String returns the operation's name in lower case.
func (o Operation) String() string { return operationNames[o] }

// Failures counts the requests that Consul has not answered in time, or with an error: 403, 429 or 5xx. Other statuses are
// answers, such as the status of a transaction whose conditions do not hold. A request that was canceled because nobody needs
// its answer has not failed. The zero Failures is ready to use and safe for concurrent use.
type Failures [operations]atomic.Uint64

// Counts returns the number of failures of every operation.
func (f *Failures) Counts() map[Operation]uint64 {
	m := make(map[Operation]uint64, len(f))
	for o := range f {
		m[Operation(o)] = f[o].Load()
	}
	return m
}

// counting wraps base so that its failures are counted.
func (f *Failures) counting(base http.RoundTripper) http.RoundTripper { return counting{base, f} }

type counting struct {
	http.RoundTripper
	failures *Failures
}

// RoundTrip implements [http.RoundTripper].
func (c counting) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := c.RoundTripper.RoundTrip(r)
	if (err != nil && !errors.Is(r.Context().Err(), context.Canceled)) || (err == nil && refused(resp.StatusCode)) {
		c.failures[operationOf(r)].Add(1)
	}
	return resp, err
}

func refused(status int) bool {
	return status == http.StatusForbidden || status == http.StatusTooManyRequests || status >= http.StatusInternalServerError
}

// operationOf returns the operation of a request of this package.
func operationOf(r *http.Request) Operation {
	path := apiPath(r)
	switch {
	case strings.HasPrefix(path, "/v1/kv/") && r.URL.Query().Has("index"):
		return operationWatch
	case strings.HasPrefix(path, "/v1/kv/"), path == txnPath && r.URL.Query().Has("consistent"):
		return operationRead
	case path == txnPath:
		return operationWrite
	case strings.HasPrefix(path, "/v1/session/renew/"):
		return operationRenew
	case strings.HasPrefix(path, "/v1/session/"):
		return operationSession
	case strings.HasPrefix(path, "/v1/agent/check/"):
		return operationCheck
	}
	return operationAgent
}
