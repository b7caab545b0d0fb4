package integration

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// listening is the http block of an instance that listens at all addresses of its host.
func (s *scene) listening() string { return fmt.Sprintf("http { address = \":%d\" }\n", s.httpPort) }

// startListening starts an instance on a host that listens for HTTP requests.
func (s *scene) startListening(h *lab.Host, c config) *lab.Process {
	s.t.Helper()
	return s.startFrom(h, s.configure(h, s.listening()+s.hcl(c)))
}

// httpAddress is where the instances of the scene listen, as their own hosts see it.
func (s *scene) httpAddress() string { return fmt.Sprintf("127.0.0.1:%d", s.httpPort) }

// askHTTP asks the instance of a host.
func (s *scene) askHTTP(h *lab.Host, path string) (code int, body string, err error) {
	return s.askAt(h, s.httpAddress(), path)
}

// askAt asks a server at an address, as a host sees it.
func (s *scene) askAt(h *lab.Host, address, path string) (code int, body string, err error) {
	client := http.Client{Timeout: soon, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return h.Dial(ctx, "tcp", address) },
	}}
	resp, err := client.Get("http://" + h.Name + path)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text), err
}

// ask asks the instance of a host, which must answer.
func (s *scene) ask(h *lab.Host, path string) (code int, body string) {
	s.t.Helper()
	code, body, err := s.askHTTP(h, path)
	s.NoError(err)
	return code, body
}

// metric returns the value of a series that the instance of a host shows.
func (s *scene) metric(h *lab.Host, series string) float64 {
	s.t.Helper()
	code, body := s.ask(h, "/metrics")
	s.Equal(http.StatusOK, code, body)
	found := regexp.MustCompile(`(?m)^consul_vip_` + regexp.QuoteMeta(series) + ` (\S+)$`).FindStringSubmatch(body)
	s.Len(found, 2, "no series %s in:\n%s", series, body)
	value, err := strconv.ParseFloat(found[1], 64)
	s.NoError(err)
	return value
}

// metricIs is met when a series of the instance of a host has a value.
func (s *scene) metricIs(h *lab.Host, series string, value float64) condition {
	return condition{fmt.Sprintf("%s of %s to be %v", series, h.Name, value), func() error {
		if saw := s.metric(h, series); saw != value {
			return fmt.Errorf("it is %v", saw)
		}
		return nil
	}}
}

// TestMetrics follows an address from host to host by the metrics of the instances.
func TestMetrics(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	h1, h2 := s.Servers[0], s.Servers[1]
	vip := fmt.Sprintf("{vip=%q}", s.vip)
	transitions := func(reason string) string { return fmt.Sprintf("transitions_total{vip=%q,reason=%q}", s.vip, reason) }
	owner := s.startListening(h1, config{})
	s.await(inState(owner, "active"))
	standby := s.startListening(h2, config{})
	s.await(inState(standby, "standby"))
	s.await(s.memberOn(h2))
	s.await(s.ownedBy(h1))
	s.await(s.metricIs(h1, "members", 2)) // an owner transfers the lock only to a member that it knows
	s.await(s.metricIs(h2, "members", 2))
	s.Equal([]float64{1, 0}, []float64{s.metric(h1, "owner"+vip), s.metric(h2, "owner"+vip)})
	s.Equal([]float64{1, 1}, []float64{s.metric(h1, "candidate"+vip), s.metric(h2, "candidate"+vip)})
	s.Equal(1.0, s.metric(h1, transitions("acquired")))
	s.Positive(s.metric(h1, "announcements_total"+vip))
	hold := s.metric(h1, "hold_seconds")
	s.Positive(hold)
	s.LessOrEqual(hold, holdTime.Seconds())

	s.stop(owner)
	s.await(s.ownedBy(h2))
	s.Equal(1.0, s.metric(h2, "owner"+vip))
	s.await(s.metricIs(h2, transitions("transferred"), 1))
	s.await(s.metricIs(h2, `takeover_seconds_count{phase="prove"}`, 1))
	s.await(condition{"a renewal", func() error {
		if s.metric(h2, "renewal_seconds_count") == 0 {
			return fmt.Errorf("none was answered")
		}
		return nil
	}})

	s.configure(h2, "vip {}")
	s.signal(standby, syscall.SIGHUP)
	s.await(s.metricIs(h2, "config_last_reload_successful", 0))
	s.Equal(1.0, s.metric(h2, `config_reloads_total{result="failure"}`))
	s.configure(h2, s.listening()+s.hcl(config{}))
	s.signal(standby, syscall.SIGHUP)
	s.await(s.metricIs(h2, "config_last_reload_successful", 1))
}

// TestHealthAndStatus asks an instance from its start on, before Consul can be reached, and
// compares its status with what the commands print.
func TestHealthAndStatus(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	h1 := s.Servers[0]
	front, err := h1.NewFront(8555)
	s.NoError(err)
	defer front.Close()
	front.Answer(http.StatusInternalServerError, "text/plain", "No cluster leader")
	p := s.startFrom(h1, s.configure(h1, fmt.Sprintf("socket = %q\n", s.socketOf(h1))+s.listening()+
		s.hcl(config{consul: fmt.Sprintf("address = %q", front.Address)})))
	s.await(condition{"the instance to listen", func() error { _, _, err := s.askHTTP(h1, "/healthz"); return err }})
	code, body := s.ask(h1, "/healthz")
	s.Equal(http.StatusOK, code, "its loops turn: "+body)
	code, body = s.ask(h1, "/readyz")
	s.Equal(http.StatusServiceUnavailable, code)
	s.Contains(body, "have not been read")
	front.PassOn()
	s.await(inState(p, "active"))
	s.await(s.ownedBy(h1))
	code, _ = s.ask(h1, "/readyz")
	s.Equal(http.StatusOK, code)

	var shown struct {
		Cluster json.RawMessage
		Local   localStatus
	}
	// The command reads Consul, but the instance shows what its watch has seen so far.
	s.await(condition{"the instance to show what status prints", func() error {
		code, body := s.ask(h1, "/v1/status")
		s.Equal(http.StatusOK, code)
		s.NoError(json.Unmarshal([]byte(body), &shown))
		printed := s.succeed(h1, "status", "-json")
		var want, got any
		s.NoError(json.Unmarshal([]byte(printed), &want))
		s.NoError(json.Unmarshal(shown.Cluster, &got))
		if !reflect.DeepEqual(want, got) {
			return fmt.Errorf("%s instead of %s", shown.Cluster, printed)
		}
		return nil
	}})
	s.Equal(s.local(h1).Addresses[0].State, shown.Local.Addresses[0].State)
	s.Equal(h1.Name, shown.Local.Node)
}

// TestServiceTellsOfTheListener looks for the listener in Consul's catalog.
func TestServiceTellsOfTheListener(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	h1 := s.Servers[0]
	s.await(inState(s.startListening(h1, config{}), "active"))
	s.await(condition{"the service in the catalog", func() error {
		found, _, err := s.server.API.Catalog().Service(s.name, "metrics", nil)
		switch {
		case err != nil:
			return err
		case len(found) != 1:
			return fmt.Errorf("%d services", len(found))
		case found[0].ServicePort != s.httpPort || found[0].ServiceMeta["version"] == "":
			return fmt.Errorf("%+v", found[0])
		}
		return nil
	}})
}

// manyStreams are more than an instance serves at once.
const manyStreams = 1000

// TestManyEventStreams opens many event streams, and headers without an end. The instance goes
// on serving the address, answers others, and lets go of all when they have gone.
func TestManyEventStreams(t *testing.T) {
	s := newScene(t)
	h1, h2 := s.Servers[0], s.Servers[1]
	owner := s.startListening(h1, config{})
	s.await(inState(owner, "active"))
	s.startStandby(h2, config{})
	s.await(s.ownedBy(h1))
	s.restartClient()
	open := 0
	for i := range manyStreams {
		conn, err := h1.Dial(t.Context(), "tcp", s.httpAddress())
		s.NoError(err)
		defer conn.Close()
		request := "GET /events HTTP/1.1\r\nHost: h1\r\n\r\n"
		if i%2 == 1 {
			request = "GET / HTTP/1.1\r\nX: " + strings.Repeat("x", 60<<10)
		}
		_, _ = io.WriteString(conn, request) // it may have been refused already
		if i >= 100 || i%2 == 1 {
			continue
		}
		_ = conn.SetReadDeadline(time.Now().Add(soon))
		if line, err := bufio.NewReader(conn).ReadString('\n'); err == nil && strings.Contains(line, " 200 ") {
			open++
		}
	}
	s.Positive(open)
	s.await(condition{"an answer beside all these", func() error {
		code, _, err := s.askHTTP(h1, "/healthz")
		if err == nil && code != http.StatusOK {
			err = fmt.Errorf("status %d", code)
		}
		return err
	}})
	s.running(owner)
	s.pass(2 * deadMan)
	s.owns(h1)
	s.Less(s.client.Report().Longest().Length(), deadMan, "the address was always served")
}
