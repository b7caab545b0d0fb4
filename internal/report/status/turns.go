package status

import (
	"net/http"
	"time"
)

const (
	// answersAtOnce is how many answers a route makes and sends at a time. Each needs megabytes for a thousand addresses,
	// and an agent without memory stalls and loses its addresses.
	answersAtOnce = 2
	// turnTimeout is how long a request waits for its turn.
	turnTimeout = time.Second
)

// Turns limits a route whose answer grows with the addresses. Each route has its own, so that readers of the status
// keep no scrape out. It is safe for concurrent use.
type Turns chan struct{}

// NewTurns returns the turns of one route.
func NewTurns() Turns { return make(Turns, answersAtOnce) }

// Take calls work when it is the request's turn, or else answers with 503.
func (t Turns) Take(w http.ResponseWriter, r *http.Request, work func()) {
	select {
	case t <- struct{}{}:
		defer func() { <-t }()
		work()
	case <-time.After(turnTimeout):
		Unavailable(w, "too many requests at once")
	case <-r.Context().Done():
		Unavailable(w, "the request was cancelled") // a client that has only stopped sending still reads
	}
}

// InTurns returns a handler whose requests take [Turns].
func InTurns(h http.HandlerFunc) http.HandlerFunc {
	turns := NewTurns()
	return func(w http.ResponseWriter, r *http.Request) { turns.Take(w, r, func() { h(w, r) }) }
}

// Unavailable answers that the client should try again soon.
func Unavailable(w http.ResponseWriter, reason string) {
	w.Header().Set("Retry-After", "5")
	w.Header().Set("Connection", "close") // an idle connection counts toward the limit
	http.Error(w, reason, http.StatusServiceUnavailable)
}
