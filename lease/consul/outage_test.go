package consul

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"syscall"
	"testing"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"
)

func TestPlain(t *testing.T) {
	get := func(err error) error {
		return &url.Error{Op: "Get", URL: "http://127.0.0.1:8500/v1/kv/p/?recurse=", Err: err}
	}
	for want, err := range map[string]error{
		"No cluster leader":                  api.StatusError{Code: 500, Body: "No cluster leader\n"},
		"dial tcp: connection refused":       get(&net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}),
		"127.0.0.1:8500: timed out":          get(context.DeadlineExceeded),
		"127.0.0.1:8500: connection closed":  get(io.EOF),
		"127.0.0.1:8500: bad certificate":    get(errors.New("bad certificate")),
		"remote error: tls: bad certificate": get(&net.OpError{Op: tlsAlert, Err: errors.New("tls: bad certificate")}),
	} {
		assert.Equal(t, "reading: "+want, Plain(fmt.Errorf("reading: %w", err)))
	}
}
