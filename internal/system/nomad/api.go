// Package nomad reads the HTTP API of this host's Nomad agent. Its few requests need no client library.
package nomad

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"syscall"

	"github.com/hashicorp/consul/api"
)

const (
	defaultPort = 4646
	// maxAnswer bounds what is read of an answer, in bytes. An allocation contains its whole job.
	maxAnswer = 8 << 20
	// maxComplaint bounds what an error quotes of an answer, in bytes.
	maxComplaint = 100
)

// API is one way to a Nomad agent. It is safe for concurrent use.
type API struct {
	Address   string // a URL without a path
	Named     bool   // by NOMAD_ADDR
	token     string
	transport *http.Transport
}

// Find returns the API at NOMAD_ADDR, with the token and the certificates of Nomad's other variables. Without
// NOMAD_ADDR it returns where an agent may listen: on the loopback interface, and at these addresses of the host.
func Find(own []netip.Addr) (apis []API, err error) {
	tls, err := api.SetupTLSConfig(&api.TLSConfig{
		Address: os.Getenv("NOMAD_TLS_SERVER_NAME"), CAFile: os.Getenv("NOMAD_CACERT"), CAPath: os.Getenv("NOMAD_CAPATH"),
		CertFile: os.Getenv("NOMAD_CLIENT_CERT"), KeyFile: os.Getenv("NOMAD_CLIENT_KEY"),
		InsecureSkipVerify: isTrue("NOMAD_SKIP_VERIFY"),
	})
	if err != nil {
		return nil, fmt.Errorf("setting up TLS to Nomad: %w", err)
	}
	transport := &http.Transport{TLSClientConfig: tls, DisableKeepAlives: true}
	if address := strings.TrimRight(os.Getenv("NOMAD_ADDR"), "/"); address != "" {
		return []API{{Address: address, Named: true, token: os.Getenv("NOMAD_TOKEN"), transport: transport}}, nil
	}
	// Any user can listen at a port, so only an address that the operator has named gets the token.
	at := func(addr netip.Addr) API {
		return API{Address: "http://" + netip.AddrPortFrom(addr, defaultPort).String(), transport: transport}
	}
	apis = []API{at(netip.MustParseAddr("127.0.0.1"))}
	for _, addr := range own {
		if addr.IsGlobalUnicast() {
			apis = append(apis, at(addr))
		}
	}
	return apis, nil
}

func isTrue(variable string) bool {
	value, _ := strconv.ParseBool(os.Getenv(variable))
	return value
}

// statusError is an answer other than 200.
type statusError struct {
	url  string
	code int
	text string // the beginning of the body
}

func (e statusError) Error() string {
	return fmt.Sprintf("%s answers %d %s: %q", e.url, e.code, http.StatusText(e.code), e.text)
}

// Get reads a path, and decodes the JSON into answer.
func (a API) Get(ctx context.Context, path string, answer any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, a.Address+path, nil)
	if err != nil {
		return fmt.Errorf("NOMAD_ADDR: %w", err)
	}
	req.Header.Set("X-Nomad-Token", a.token)
	client := http.Client{
		Transport: a.transport,
		// net/http would pass the token on to any host.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, maxComplaint))
		return statusError{req.URL.Redacted(), resp.StatusCode, strings.TrimSpace(string(text))}
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxAnswer)).Decode(answer); err != nil {
		return fmt.Errorf("reading %s: %w", req.URL.Redacted(), err)
	}
	return nil
}

// NobodyListens reports whether an error of Get says that there is no agent at the address.
func NobodyListens(err error) bool {
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ENETUNREACH)
}
