package nomad

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/consul-vip/consul-vip/internal/lib/textfile"
)

const (
	// askTimeout keeps the delay of a handover below half a second.
	askTimeout = 450 * time.Millisecond
	// checkTimeout limits the trial at the start, for which nothing waits.
	checkTimeout = 3 * time.Second
	// tryTimeout limits a trial for doctor.
	tryTimeout = 2 * time.Second
	// maxIdentity bounds the file of the workload identity, in bytes. It takes about a kilobyte.
	maxIdentity = 64 << 10
)

// allocation is what Nomad's servers want of an allocation.
type allocation struct {
	DesiredStatus      string
	DesiredDescription string
	DesiredTransition  struct{ Migrate bool } // by a drain, or by `nomad alloc stop`
	NextAllocation     string                 // that of a system job is on the same host
	AllocatedResources struct{ Tasks map[string]struct{} }
}

// restarts reports whether a task that gets its kill signal is followed by another one.
func (a allocation) restarts() bool {
	return !a.DesiredTransition.Migrate && (a.DesiredStatus == "run" || a.NextAllocation != "")
}

// reason returns Nomad's words for why it stops the task. They may be empty.
func (a allocation) reason() string {
	if a.DesiredTransition.Migrate { // Nomad's description names neither cause
		return strings.TrimSpace(a.DesiredDescription + " (node drain or alloc stop)")
	}
	return a.DesiredDescription
}

// Restarts asks Nomad whether it starts this process's task again, in this allocation or in the next one. Nomad has the
// same signal for an update, a restart and a stop. The reason of a stop may be empty. Restarts returns within half a second.
func Restarts(ctx context.Context) (restarts bool, reason string, err error) {
	a, err := ask(ctx)
	return err == nil && a.restarts(), a.reason(), err
}

// ask reads this process's allocation in either way, within askTimeout.
func ask(ctx context.Context) (allocation, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	if a, err := askTaskAPI(ctx); err == nil {
		return a, nil
	}
	return askHTTP(ctx)
}

// trial has the error of each way of [Restarts].
type trial struct{ byTaskAPI, byHTTP error }

func tryWithin(ctx context.Context, timeout time.Duration) (t trial) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_, t.byTaskAPI = askTaskAPI(ctx)
	_, t.byHTTP = askHTTP(ctx)
	return t
}

// needs names what the job lacks. It is empty if Nomad's HTTP address answers, which is enough for every version.
func (t trial) needs() string {
	switch {
	case t.byHTTP == nil:
		return ""
	case denied(t.byTaskAPI):
		return "a policy with read-job for this job, or " + missing(t.byHTTP)
	}
	return missing(t.byHTTP)
}

// Access says in which ways this process can read its allocation. The agent's socket serves it as JSON.
type Access struct {
	TaskAPI bool   `json:"task_api"`
	HTTP    bool   `json:"http"`
	Outage  bool   `json:"outage"`          // Nomad's servers have not answered, so a way may be open all the same
	Needs   string `json:"needs,omitempty"` // for people: what the job lacks, unless HTTP is true
}

// Try tries both ways of [Restarts]. It returns within two seconds.
func Try(ctx context.Context) Access { return tryWithin(ctx, tryTimeout).access() }

func (t trial) access() Access {
	return Access{TaskAPI: t.byTaskAPI == nil, HTTP: t.byHTTP == nil, Outage: unanswered(t.byTaskAPI) || unanswered(t.byHTTP), Needs: t.needs()}
}

// Check tries both ways of [Restarts], and logs what is missing before it matters.
func Check(ctx context.Context, log hclog.Logger) { checkWithin(ctx, checkTimeout, log) }

func checkWithin(ctx context.Context, timeout time.Duration, log hclog.Logger) {
	switch t := tryWithin(ctx, timeout); {
	case t.byHTTP == nil, ctx.Err() != nil:
	case t.byTaskAPI == nil: // older servers refuse the identity of an allocation that they are stopping
		log.Info("only Nomad's Task API answers, which is enough from Nomad 1.6.4 on", "older_nomad_needs", t.needs(), "error", t.byHTTP)
	default:
		log.Warn("cannot ask Nomad, so an update or a restart of the job will move the addresses", "needs", t.needs(), "task_api", t.byTaskAPI, "error", t.byHTTP)
	}
}

// missing names what would cure an error of askHTTP.
func missing(err error) string {
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	switch {
	case denied(err):
		return "NOMAD_ADDR and a NOMAD_TOKEN with read-job"
	case unanswered(err):
		return "an answer of Nomad's servers"
	case NobodyListens(err):
		return "the address of a Nomad agent in NOMAD_ADDR"
	case untrusted:
		return "Nomad's CA in NOMAD_CACERT, and an address of its certificate in NOMAD_ADDR"
	}
	// A TLS server refuses plain HTTP, or a client without a certificate, in too many ways to tell them apart.
	return "NOMAD_ADDR, and with TLS https:// there, NOMAD_CACERT, NOMAD_CLIENT_CERT and NOMAD_CLIENT_KEY"
}

// denied reports whether a token may not read the allocation. Nomad then pretends that there is none, with status 500.
func denied(err error) bool {
	status, _ := errors.AsType[statusError](err)
	return status.code == http.StatusForbidden || strings.Contains(status.text, "Unknown allocation")
}

// unanswered reports whether Nomad's servers are down or late.
func unanswered(err error) bool {
	status, _ := errors.AsType[statusError](err)
	return errors.Is(err, context.DeadlineExceeded) || (status.code >= http.StatusInternalServerError && !denied(err))
}

// askTaskAPI asks at the socket that Nomad gives each task. It needs no certificates, but the task's identity.
func askTaskAPI(ctx context.Context) (allocation, error) {
	secrets := os.Getenv("NOMAD_SECRETS_DIR")
	if secrets == "" {
		return allocation{}, errors.New("NOMAD_SECRETS_DIR is not set")
	}
	identity, err := textfile.Read(filepath.Join(secrets, "nomad_token"), maxIdentity)
	if err != nil {
		return allocation{}, fmt.Errorf("the task needs identity { file = true }: %w", err)
	}
	socket := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", filepath.Join(secrets, "api.sock"))
	}}
	return API{Address: "http://localhost", token: strings.TrimSpace(string(identity)), transport: socket}.ownAllocation(ctx)
}

// askHTTP asks the first agent that listens.
func askHTTP(ctx context.Context) (a allocation, err error) {
	host, _ := netip.ParseAddr(os.Getenv("NOMAD_IP_http")) // the printed job has such a port
	apis, err := Find([]netip.Addr{host})
	for _, api := range apis {
		a, err = api.ownAllocation(ctx)
		if !NobodyListens(err) {
			break
		}
	}
	return a, err
}

func (a API) ownAllocation(ctx context.Context) (own allocation, err error) {
	id := os.Getenv("NOMAD_ALLOC_ID")
	if id == "" {
		return own, errors.New("NOMAD_ALLOC_ID is not set")
	}
	err = a.Get(ctx, "/v1/allocation/"+url.PathEscape(id), &own)
	return own, err
}
