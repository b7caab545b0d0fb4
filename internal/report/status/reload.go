package status

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"time"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// The routes of a [Reloader], only on the socket. Whoever may connect to that may also send SIGHUP.
//
// During an upgrade, the new program sends these requests to an agent of the old version. So a field never changes its meaning.
const (
	reloadPath   = "/v1/reload"
	standingPath = "/v1/standing"
	acceptPath   = "/v1/accept"
)

// Reloader is an agent that reloads on request. [Client] is the other end.
type Reloader interface {
	// Reload reads the agent's files and applies them. The error says that the agent has not come to a decision.
	Reload(context.Context, ReloadRequest) (ReloadResult, error)
	Standing(context.Context) (Standing, error)
	// Accept says that a guarded reload has passed, which ends its [Baseline]. It also deletes the locks of the removed addresses,
	// unless somebody still wants or holds them.
	Accept(ctx context.Context, removed []string) error
}

// ReloadRequest asks the agent to read its files again. The zero value does what SIGHUP does.
type ReloadRequest struct {
	// Guarded makes the agent refuse files that drop an address that is not in Remove.
	Guarded bool     `json:"guarded,omitempty"`
	Remove  []string `json:"remove,omitempty"`
}

// ReloadResult is the answer to a [ReloadRequest].
type ReloadResult struct {
	// Refused is why nothing has changed. It is empty if the agent has reloaded.
	Refused string `json:"refused,omitempty"`
	// Outdated says that the files are refused as invalid, but that another program has been installed since the agent's start.
	// That program may know more keys.
	Outdated bool `json:"outdated,omitempty"`

	// The other fields are set only after a guarded request.

	Baseline Baseline `json:"baseline,omitzero"`
	// Changes are lines for people about the addresses that come and go. There is none if no address does.
	Changes []string `json:"changes,omitempty"`
	// Restart has the changed keys that take effect only after a restart.
	Restart []string `json:"restart,omitempty"`
	// Decides is how long the checks and the hooks of the new configuration may take to show what the host can do.
	Decides Milliseconds `json:"decides_ms,omitempty"`
}

// Baseline is the state of a host before the first guarded reload that has not passed. The agent keeps it for a while, because a retry
// with the same bad file changes nothing, and must fail too.
type Baseline struct {
	Standing Standing `json:"standing"`
	Added    []string `json:"added,omitempty"` // the addresses that reloads have added since
}

// Standing is what a host can do now. The agent knows most of it without Consul.
type Standing struct {
	// Member is what the agent says about its addresses in its member key, or would say.
	Member kv.Member `json:"member"`
	// BrokenHooks is the field of Member with that name, but also has the hooks of addresses that the host cannot take now.
	BrokenHooks map[string]string `json:"broken_hooks,omitempty"`
	// Undecided are the required checks that have no result.
	Undecided []string `json:"undecided,omitempty"`
	// Ending says that the agent is still giving up an address that was removed, or that moves to another interface.
	Ending bool `json:"ending,omitempty"`
	// Awaited has the addresses that a member is about to serve. It is empty while Consul does not answer.
	Awaited map[string]Awaited `json:"awaited,omitempty"`
}

// Awaited is what is known of an address that a member is about to serve.
type Awaited struct {
	// Stranger is the MAC of a machine that is no member, and has claimed the address. It is empty if there is none.
	Stranger string `json:"stranger,omitempty"`
	// Blocks says that the stranger is still there. Otherwise it may have gone since.
	Blocks bool `json:"blocks,omitempty"`
}

// handleReloads adds the routes of r.
func handleReloads(mux *http.ServeMux, r Reloader) {
	mux.Handle("POST "+reloadPath, call(r.Reload))
	mux.Handle("POST "+standingPath, call(func(ctx context.Context, _ struct{}) (Standing, error) { return r.Standing(ctx) }))
	mux.Handle("POST "+acceptPath, call(func(ctx context.Context, removed []string) (struct{}, error) {
		return struct{}{}, r.Accept(ctx, removed)
	}))
}

// call returns a handler that passes the JSON of a request to f, and answers with the JSON of its result, or with 503. The client
// decides how long that may take.
func call[In, Out any](f func(context.Context, In) (Out, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var in In
		body, err := io.ReadAll(io.LimitReader(r.Body, maxAnswer)) // to its end, or the server would not notice that the client goes
		if err == nil {
			err = json.Unmarshal(body, &in)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		out, err := f(r.Context(), in)
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(socketLimits.write)) // fails if the client has gone
		if err != nil {
			answer(w, err)
			return
		}
		text, _ := json.MarshalIndent(out, "", "  ") // cannot fail: all fields are text or numbers
		_, _ = io.WriteString(w, ShortSessions(string(text)))
	}
}

// Reload implements [Reloader].
func (c Client) Reload(ctx context.Context, r ReloadRequest) (result ReloadResult, err error) {
	err = c.send(ctx, http.MethodPost, reloadPath, r, &result)
	return result, err
}

// Standing implements [Reloader].
func (c Client) Standing(ctx context.Context) (s Standing, err error) {
	err = c.send(ctx, http.MethodPost, standingPath, struct{}{}, &s)
	return s, err
}

// Accept implements [Reloader].
func (c Client) Accept(ctx context.Context, removed []string) error {
	return c.send(ctx, http.MethodPost, acceptPath, removed, new(struct{}))
}
