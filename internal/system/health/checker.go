package health

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/system/command"
)

// maxBody is how much of an answer is searched for the expected text, in bytes.
const maxBody = 64 << 10

// checker runs a check once, and returns when ctx ends at the latest. It returns nil if the service
// is fit, and else an error whose text is the reason.
type checker func(ctx context.Context) error

// errNoResult means that a run counts neither as a success nor as a failure.
var errNoResult = errors.New("no result")

// newChecker returns the checker for a check's target. s is for a service of Consul's.
func newChecker(c config.Check, s *consulService) checker {
	switch {
	case c.HTTP != "":
		return httpChecker(c)
	case c.TCP != "":
		return func(ctx context.Context) error { return dial(ctx, c.TCP) }
	case c.Interface != "":
		return func(context.Context) error { return carrier(c.Interface) }
	case c.Process != "":
		return processChecker(os.DirFS("/proc"), c.Process)
	case len(c.Command) > 0:
		return commandChecker(c.Command)
	}
	return s.check
}

// httpChecker gets a URL. Each run opens a new connection, so a service that accepts no
// connections is unfit.
func httpChecker(c config.Check) checker {
	client := &http.Client{
		Transport: &http.Transport{
			DisableKeepAlives: true,
			TLSClientConfig:   &tls.Config{InsecureSkipVerify: c.TLSSkipVerify},
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.HTTP, nil)
		if err != nil {
			return err
		}
		req.Header.Set("User-Agent", "consul-vip")
		for name, value := range c.Header {
			if strings.EqualFold(name, "Host") {
				req.Host = value
				continue
			}
			req.Header.Set(name, value)
		}
		resp, err := client.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		return verifyResponse(c, resp)
	}
}

// verifyResponse checks the status and the body of a response.
func verifyResponse(c config.Check, resp *http.Response) error {
	switch {
	case c.ExpectStatus != 0:
		if resp.StatusCode != c.ExpectStatus {
			return fmt.Errorf("status %s, expected %d", resp.Status, c.ExpectStatus)
		}
		return nil
	case resp.StatusCode/100 != 2:
		return fmt.Errorf("status %s", resp.Status)
	case c.ExpectText == "":
		return nil
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxBody))
	if !bytes.Contains(body, []byte(c.ExpectText)) {
		return errors.Join(fmt.Errorf("the answer does not contain %q", c.ExpectText), err)
	}
	return nil
}

// dial opens and closes a TCP connection.
func dial(ctx context.Context, address string) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	return conn.Close()
}

// errUnkillable means that a program of an earlier run cannot be killed.
var errUnkillable = errors.New("an earlier run hangs, and cannot be killed")

// commandChecker runs a program. While the process of an earlier run cannot be killed, it fails
// without starting another.
func commandChecker(args []string) checker {
	var hung <-chan struct{} // closed when that process ends; nil if there is none
	return func(ctx context.Context) error {
		select {
		case <-hung:
			hung = nil
		default:
		}
		if hung != nil {
			return errUnkillable
		}
		result := command.Run(ctx, args, nil)
		hung = result.Left
		return result.Reason()
	}
}
