package simulation

import (
	"bufio"
	"context"
	"net"
	"net/http"
	"os"
	"sync"
	"syscall"
	"time"
)

// A webServer is the site on a host, as its http check and its visitors meet it. It is safe for concurrent use.
type webServer struct {
	closed <-chan struct{} // ends the requests that still wait

	mu sync.Mutex // guards all following fields
	habits
	down     bool
	status   int       // of all answers, unless it is 0
	thaws    time.Time // until then it answers nothing
	requests int       // that the rate limit has let pass
	admitted time.Time // when the latest of them came
	idle     time.Time // when the latest of them is answered
}

// habits say how a web server treats requests while it works.
type habits struct {
	takes     time.Duration // for each request
	outlier   time.Duration // what one request in outlierEvery takes longer
	oneWorker bool          // it serves one request after the other, also if the client has left
	spacing   time.Duration // it refuses a request that comes sooner after the last one, as limit_req does in nginx
}

const outlierEvery = 30

func (w *webServer) change(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// stop makes the server refuse connections until the function that it returns is called.
func (w *webServer) stop() (start func()) {
	w.change(func() { w.down = true })
	return func() { w.change(func() { w.down = false }) }
}

// fail makes the server answer with a status until the function that it returns is called.
func (w *webServer) fail(status int) (mend func()) {
	w.change(func() { w.status = status })
	return func() { w.change(func() { w.status = 0 }) }
}

// freeze makes new requests wait until some time has passed.
func (w *webServer) freeze(d time.Duration) { w.change(func() { w.thaws = time.Now().Add(d) }) }

// works reports whether a visitor gets a page in the usual time.
func (w *webServer) works() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.down && w.status == 0 && !time.Now().Before(w.thaws)
}

// dial connects to the server, whatever the address.
func (w *webServer) dial(context.Context, string, string) (net.Conn, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.down {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	}
	client, server := net.Pipe()
	go w.serve(server) // until it has answered, or the server is closed
	return client, nil
}

func (w *webServer) serve(conn net.Conn) {
	defer conn.Close()
	if _, err := http.ReadRequest(bufio.NewReader(conn)); err != nil {
		return
	}
	status, due := w.admit(time.Now())
	select {
	case <-time.After(time.Until(due)):
		_ = (&http.Response{ProtoMajor: 1, ProtoMinor: 1, StatusCode: status}).Write(conn) // the client may have left
	case <-w.closed:
	}
}

// admit returns the answer to a request, and when it is due.
func (w *webServer) admit(now time.Time) (status int, due time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.status != 0:
		return w.status, now
	case now.Sub(w.admitted) < w.spacing:
		return http.StatusServiceUnavailable, now
	}
	w.requests++
	w.admitted = now
	wait := max(0, w.thaws.Sub(now))
	if w.oneWorker {
		wait = max(wait, w.idle.Sub(now))
	}
	if w.requests%outlierEvery == 0 {
		wait += w.outlier
	}
	w.idle = now.Add(wait + w.takes)
	return http.StatusOK, w.idle
}
