package consul

import (
	"errors"
	"io"
	"net"
	"net/http"
	"syscall"
)

// Absences returns a count that grows while requests find the local Consul agent away. If it has grown between two answers, the
// Consul agent may have restarted between them.
func (c *Client) Absences() int64 { return c.absences.Load() }

// agentAway reports whether the error of a request means that the local Consul agent does not run. A timeout does not mean that,
// because the Consul agent holds back its answers about services while it sends a change to the servers.
func agentAway(err error) bool {
	if status := HTTPStatus(err); status != 0 {
		return status >= http.StatusBadGateway // a proxy answers in its place
	}
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial" || errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
}
