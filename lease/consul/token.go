package consul

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/consul-vip/consul-vip/internal/lib/latest"
	"github.com/consul-vip/consul-vip/internal/lib/setting"
	"github.com/consul-vip/consul-vip/internal/lib/textfile"
)

// tokenFile sends requests with the ACL token that is in a file at the time, so that a token can be replaced while the process
// runs. If the file is gone or empty, or its read hangs, requests keep the last token. It is safe for concurrent use.
type tokenFile struct {
	path    string
	base    http.RoundTripper
	log     hclog.Logger
	changed latest.Wake // set after the token has changed

	mu     sync.Mutex // guards all following fields
	token  string
	failed bool     // the last read found no token
	read   *reading // the read under way, or nil
}

// reading is one read of the file. Requests that come meanwhile share it.
type reading struct {
	began time.Time
	done  chan struct{}
}

// readTokenTimeout is how long a request waits for the file. Its file system may hang, which
// must block neither renewals nor a shutdown.
const readTokenTimeout = 100 * time.Millisecond

// maxTokenFile limits the bytes of a token file. A token has 36.
const maxTokenFile = 64 << 10

var errTokenHangs = errors.New("reading the ACL token timed out")

// newTokenFile returns an error where the file cannot be read.
func newTokenFile(path string, base http.RoundTripper, log hclog.Logger) (*tokenFile, error) {
	token, err := readToken(path)
	if err != nil {
		return nil, err
	}
	if token == "" {
		log.Warn("the ACL token file is empty, sending requests without a token", "file", path)
	}
	return &tokenFile{path: path, base: base, log: log, changed: latest.NewWake(), token: token}, nil
}

func readToken(path string) (string, error) {
	text, err := textfile.Read(path, maxTokenFile)
	if err != nil {
		return "", fmt.Errorf("reading the ACL token: %w", err)
	}
	token := setting.Trim(string(text))
	if err := checkToken(token); err != nil {
		return "", fmt.Errorf("the ACL token file %s %w", path, err)
	}
	return token, nil
}

// checkToken refuses a token that no request can carry. The error does not quote it.
func checkToken(token string) error {
	switch {
	case strings.ContainsAny(token, "\r\n"):
		return errors.New("has several lines; it must contain only the token's SecretID, without comments")
	case strings.ContainsFunc(token, func(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f }):
		return errors.New("has control characters; it must contain only the token's SecretID")
	}
	return nil
}

// RoundTrip implements [http.RoundTripper].
func (t *tokenFile) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	if token := t.current(); token != "" {
		r.Header.Set("X-Consul-Token", token)
	}
	return t.base.RoundTrip(r)
}

// current returns the token for a request. It reads the file each time, because a read is cheap, and the file's times are too
// coarse to tell whether it has changed.
func (t *tokenFile) current() string {
	r := t.begin()
	late := time.NewTimer(readTokenTimeout - time.Since(r.began))
	defer late.Stop()
	select {
	case <-r.done:
	case <-late.C:
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.read == r {
		t.apply("", errTokenHangs)
	}
	return t.token
}

// begin begins to read the file, unless a read is under way.
func (t *tokenFile) begin() *reading {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.read != nil {
		return t.read
	}
	r := &reading{time.Now(), make(chan struct{})}
	t.read = r
	go func() {
		defer close(r.done)
		token, err := readToken(t.path)
		t.mu.Lock()
		defer t.mu.Unlock()
		t.read = nil
		t.apply(token, err)
	}()
	return r
}

// apply takes over the token from a read of the file, or keeps the last token if the read found none. The caller holds mu.
func (t *tokenFile) apply(token string, err error) {
	switch {
	case err != nil || token == "":
		if !t.failed && t.token != "" {
			t.log.Warn("the ACL token file has no token, keeping the last one", "file", t.path, "error", err)
		}
		t.failed = true
	case token != t.token:
		t.log.Info("the ACL token has changed", "file", t.path)
		t.token = token
		t.failed = false
		t.changed.Set()
	default:
		t.failed = false
	}
}

// Token returns the token that [Flags.Connect] with this token file would send now, which may be empty.
func (f *Flags) Token(tokenFile string) (string, error) {
	c := f.config("", tokenFile)
	if c.TokenFile == "" {
		return c.Token, nil
	}
	token, err := readToken(c.TokenFile)
	return cmp.Or(token, c.Token), err
}

// Anonymous reports whether [Flags.Connect] with this token file would send no token.
func (f *Flags) Anonymous(tokenFile string) bool {
	token, err := f.Token(tokenFile)
	return err == nil && token == ""
}
