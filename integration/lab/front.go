package lab

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync"
	"time"
)

// Front is an HTTP proxy on a host, between consul-vip and the host's Consul agent. It
// passes requests on until Answer makes it answer them itself, or Slow or Fail disturb
// them. All methods are safe for concurrent use.
type Front struct {
	Address string // host:port, as seen from the host

	server  *http.Server
	serving sync.WaitGroup
	agent   http.Handler

	mu       sync.Mutex         // guards all following fields
	instead  http.HandlerFunc   // serves every request; nil: pass requests on
	replaced int                // number of answers by instead
	passing  context.Context    // of the requests passed on
	cut      context.CancelFunc // ends passing
}

// NewFront starts a front on a port of the host's loopback interface.
func (h *Host) NewFront(port uint16) (*Front, error) {
	f := &Front{Address: fmt.Sprintf("127.0.0.1:%d", port)}
	f.passing, f.cut = context.WithCancel(context.Background())
	listener, err := h.Listen("tcp", f.Address)
	if err != nil {
		return nil, err
	}
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: h.ConsulHTTP()})
	proxy.Transport = &http.Transport{DialContext: h.Dial}
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	f.agent = proxy
	f.server = &http.Server{Handler: http.HandlerFunc(f.serve)}
	f.serving.Go(func() { _ = f.server.Serve(listener) }) // always fails, when Close is called
	return f, nil
}

func (f *Front) serve(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	instead, passing := f.instead, f.passing
	if instead != nil {
		f.replaced++
	}
	f.mu.Unlock()
	if instead != nil {
		instead(w, r)
		return
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(passing, cancel)()
	f.agent.ServeHTTP(w, r.WithContext(ctx))
}

// Answer makes the front answer every further request with this status, content type
// and body, as a broken proxy may do. Requests that wait for the agent's answer are
// cancelled.
func (f *Front) Answer(status int, contentType, body string) {
	f.set(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", contentType)
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	})
}

// Slow makes the front hold every further request for a time before it passes it on, as an
// agent does that has too much to do.
func (f *Front) Slow(d time.Duration) {
	f.set(func(w http.ResponseWriter, r *http.Request) {
		if Sleep(r.Context(), d) == nil {
			f.agent.ServeHTTP(w, r)
		}
	})
}

// Fail makes the front answer so many percent of all further requests, chosen at random, with
// an error.
func (f *Front) Fail(percent int) {
	f.set(func(w http.ResponseWriter, r *http.Request) {
		if rand.IntN(100) < percent {
			http.Error(w, "No cluster leader", http.StatusInternalServerError)
			return
		}
		f.agent.ServeHTTP(w, r)
	})
}

// DelayWatches makes the front hold the answer to every further blocking query for a time, as a server does that lags
// behind its leader.
func (f *Front) DelayWatches(d time.Duration) {
	f.set(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("index") {
			w = lateWriter{w, r.Context(), d}
		}
		f.agent.ServeHTTP(w, r)
	})
}

// lateWriter waits before it begins an answer.
type lateWriter struct {
	http.ResponseWriter
	request context.Context
	delay   time.Duration
}

func (w lateWriter) WriteHeader(status int) {
	_ = Sleep(w.request, w.delay) // then nobody reads the answer
	w.ResponseWriter.WriteHeader(status)
}

// PassOn undoes Answer, Slow, Fail and DelayWatches.
func (f *Front) PassOn() { f.set(nil) }

func (f *Front) set(instead http.HandlerFunc) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.instead, f.replaced = instead, 0
	f.cut()
	f.passing, f.cut = context.WithCancel(context.Background())
}

// Replaced returns how many requests the last call of Answer, Slow or Fail has changed or could
// have changed.
func (f *Front) Replaced() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.replaced
}

// Close ends the front and every connection through it.
func (f *Front) Close() error {
	f.set(nil)
	err := f.server.Close()
	f.serving.Wait()
	return err
}
