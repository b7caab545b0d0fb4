package deploy

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/hashicorp/nomad/api"

	"github.com/consul-vip/consul-vip/internal/lib/clock"
)

const (
	// serverTimeout exceeds the 5 s for which Nomad holds a request while it has no leader.
	serverTimeout = 15 * time.Second
	// clientTimeout limits a request that the servers pass on to a client, which may be dead.
	clientTimeout = 2 * time.Second
)

// The rules of a policy for Nomad, each for the requests that need it.
const (
	readJob   = "the capability read-job"
	submitJob = "the capability submit-job"
	readLogs  = "the capability read-logs"
	readNodes = `node { policy = "read" }`
)

// request is a request to Nomad.
type request struct {
	activity, needs string // for its error
	timeout         time.Duration
}

func toServers(activity, needs string) request { return request{activity, needs, serverTimeout} }

func toClient(activity, needs string) request { return request{activity, needs, clientTimeout} }

func (r request) read[T any](ctx context.Context, send func(*api.QueryOptions) (T, *api.QueryMeta, error)) (answer T, err error) {
	err = r.do(ctx, func(ctx context.Context) (err error) {
		answer, _, err = send(new(api.QueryOptions).WithContext(ctx))
		return err
	})
	return answer, err
}

func (r request) write[T any](ctx context.Context, send func(*api.WriteOptions) (T, *api.WriteMeta, error)) (answer T, err error) {
	err = r.do(ctx, func(ctx context.Context) (err error) {
		answer, _, err = send(new(api.WriteOptions).WithContext(ctx))
		return err
	})
	return answer, err
}

// do sends the request again for a while if a proxy turns it away. That is safe for a write too, because Nomad has not seen it.
func (r request) do(ctx context.Context, send func(context.Context) error) error {
	end := time.Now().Add(electionTime)
	for pause := pollInterval; ; pause = min(2*pause, longestPause) {
		try, cancel := context.WithTimeout(ctx, r.timeout)
		err := send(try)
		cancel()
		if err == nil {
			return nil
		}
		turnedAway := httpStatus(err) == http.StatusTooManyRequests || httpStatus(err) == http.StatusServiceUnavailable
		if !turnedAway || time.Now().After(end) || !clock.Sleep(ctx, pause) {
			return requestError{r, err}
		}
	}
}

// requestError is the failure of a request, in one line.
type requestError struct {
	request
	cause error
}

func (e requestError) Unwrap() error { return e.cause }

func (e requestError) Error() string {
	text := e.cause.Error()
	answer, _ := errors.AsType[api.UnexpectedResponseError](e.cause)
	if strings.HasPrefix(answer.Body(), "<") { // a proxy's page
		text = fmt.Sprintf("%d %s", answer.StatusCode(), http.StatusText(answer.StatusCode()))
	}
	text = e.activity + ": " + oneLine(strings.Join(strings.Fields(text), " "))
	if answer.StatusCode() == http.StatusForbidden {
		text += "; NOMAD_TOKEN needs " + e.needs
	}
	return text
}

func httpStatus(err error) int {
	refused, _ := errors.AsType[api.UnexpectedResponseError](err)
	return refused.StatusCode()
}

// withAddressHint adds the likeliest cause to the error of a run's first request, which may be nil.
func withAddressHint(err error) error {
	if err == nil || httpStatus(err) == http.StatusForbidden {
		return err
	}
	return fmt.Errorf("%w; check that NOMAD_ADDR leads to Nomad", err)
}
