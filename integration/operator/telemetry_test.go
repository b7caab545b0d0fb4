package operator

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// startListening starts an instance on a host that listens for HTTP requests.
func startListening(s *scene.Scene, h *lab.Host, c scene.Config) *lab.Process {
	s.T.Helper()
	return s.StartFrom(h, s.Configure(h, s.HTTP.Listening()+s.HCL(c)))
}

// TestOnlyTheJobsPortHidesTheStatus gives an agent the variables of the Nomad job, and a listener of the user's beside the job's own.
func TestOnlyTheJobsPortHidesTheStatus(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	h1, ofTheJob := s.Servers[0], fmt.Sprintf("127.0.0.2:%d", s.HTTPPort)
	listeners := fmt.Sprintf("http { address = env(\"NOMAD_ADDR_http\") }\nhttp { address = %q }\n", s.HTTP.Address())
	s.StartFrom(h1, s.Configure(h1, listeners+s.HCL(scene.Config{})), "NOMAD_ADDR_http="+ofTheJob, "HIDE_STATUS=true")
	s.Await(s.OwnedBy(h1))
	for path, want := range map[string]int{"/metrics": http.StatusOK, "/readyz": http.StatusOK, "/": http.StatusNotFound, "/v1/status": http.StatusNotFound} {
		code, _, err := s.HTTP.AskAt(h1, ofTheJob, path)
		s.NoError(err)
		s.Equal(want, code, "%s at the job's port", path)
		code, _ = s.HTTP.Ask(h1, path)
		s.Equal(http.StatusOK, code, "%s at the user's port", path)
	}
}

// TestMetricOfAnOwnerWithAWarning gives the service a warning on all hosts, so that the address stays.
func TestMetricOfAnOwnerWithAWarning(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	h1, h2 := s.Servers[0], s.Servers[1]
	series := fmt.Sprintf("owner_warning{vip=%q}", s.VIP)
	var service string
	for _, h := range []*lab.Host{h1, h2} {
		service = s.Services.Register(h, "web", api.HealthWarning)
		check := fmt.Sprintf("check \"web\" { service = \"%s-web\" }\n", s.Name)
		s.StartFrom(h, s.Configure(h, s.HTTP.Listening()+s.HCL(scene.Config{VIP: scene.RequireWeb})+check))
		s.Await(s.OwnedBy(h1))
	}
	s.Await(s.Store.MemberOn(h2))
	s.Await(s.HTTP.MetricIs(h1, series, 1))
	s.Zero(s.HTTP.Metric(h2, series), "on the standby")
	s.NoError(s.Cluster.Of(h1).API.Agent().UpdateTTL(service, "", api.HealthPassing))
	s.Await(s.HTTP.MetricIs(h1, series, 0))
	s.Owns(h1)
}

// TestMetrics follows an address from host to host by the metrics of the instances.
func TestMetrics(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	h1, h2 := s.Servers[0], s.Servers[1]
	vip := fmt.Sprintf("{vip=%q}", s.VIP)
	transitions := func(reason string) string { return fmt.Sprintf("transitions_total{vip=%q,reason=%q}", s.VIP, reason) }
	owner := startListening(s, h1, scene.Config{})
	s.Await(scene.InState(owner, "active"))
	standby := startListening(s, h2, scene.Config{})
	s.Await(scene.InState(standby, "standby"))
	s.Await(s.Store.MemberOn(h2))
	s.Await(s.OwnedBy(h1))
	s.Await(s.HTTP.MetricIs(h1, "members", 2)) // an owner transfers the lock only to a member that it knows
	s.Await(s.HTTP.MetricIs(h2, "members", 2))
	s.Equal([]float64{1, 0}, []float64{s.HTTP.Metric(h1, "owner"+vip), s.HTTP.Metric(h2, "owner"+vip)})
	s.Equal([]float64{1, 1}, []float64{s.HTTP.Metric(h1, "candidate"+vip), s.HTTP.Metric(h2, "candidate"+vip)})
	s.Equal(1.0, s.HTTP.Metric(h1, transitions("acquired")))
	s.Positive(s.HTTP.Metric(h1, "announcements_total"+vip))
	hold := s.HTTP.Metric(h1, "hold_seconds")
	s.Positive(hold)
	s.LessOrEqual(hold, scene.HoldTime.Seconds())

	s.Stop(owner)
	s.Await(s.OwnedBy(h2))
	s.Equal(1.0, s.HTTP.Metric(h2, "owner"+vip))
	s.Await(s.HTTP.MetricIs(h2, transitions("transferred"), 1))
	s.Await(s.HTTP.MetricIs(h2, `takeover_seconds_count{phase="prove"}`, 1))
	s.Await(scene.Expect("a renewal", func() error {
		if s.HTTP.Metric(h2, "renewal_seconds_count") == 0 {
			return fmt.Errorf("none was answered")
		}
		return nil
	}))

	s.Configure(h2, "vip {}")
	s.Signal(standby, syscall.SIGHUP)
	s.Await(s.HTTP.MetricIs(h2, "config_last_reload_successful", 0))
	s.Equal(1.0, s.HTTP.Metric(h2, `config_reloads_total{result="failure"}`))
	s.Configure(h2, s.HTTP.Listening()+s.HCL(scene.Config{}))
	s.Signal(standby, syscall.SIGHUP)
	s.Await(s.HTTP.MetricIs(h2, "config_last_reload_successful", 1))
}

// TestHealthAndStatus asks an instance from its start on, before Consul can be reached, and
// compares its status with what the commands print.
func TestHealthAndStatus(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	h1 := s.Servers[0]
	front, err := h1.NewFront(8555)
	s.NoError(err)
	defer front.Close()
	front.Answer(http.StatusInternalServerError, "text/plain", "No cluster leader")
	p := s.StartFrom(h1, s.Configure(h1, fmt.Sprintf("socket = %q\n", s.CLI.SocketOf(h1))+s.HTTP.Listening()+
		s.HCL(scene.Config{Consul: fmt.Sprintf("address = %q", front.Address)})))
	s.Await(scene.Expect("the instance to listen", func() error { _, _, err := s.HTTP.Try(h1, "/healthz"); return err }))
	code, body := s.HTTP.Ask(h1, "/healthz")
	s.Equal(http.StatusOK, code, "its loops turn: "+body)
	code, body = s.HTTP.Ask(h1, "/readyz")
	s.Equal(http.StatusServiceUnavailable, code)
	s.Contains(body, "have not been read")
	front.PassOn()
	s.Await(scene.InState(p, "active"))
	s.Await(s.OwnedBy(h1))
	code, _ = s.HTTP.Ask(h1, "/readyz")
	s.Equal(http.StatusOK, code)

	var shown struct {
		Cluster json.RawMessage
		Local   scene.LocalStatus
	}
	session := s.Store.Session() // of which the listener shows only the beginning
	// The command reads Consul, but the instance shows what its watch has seen so far.
	s.Await(scene.Expect("the instance to show what status prints", func() error {
		code, body := s.HTTP.Ask(h1, "/v1/status")
		s.Equal(http.StatusOK, code)
		s.NoError(json.Unmarshal([]byte(body), &shown))
		printed := strings.ReplaceAll(s.CLI.Succeed(h1, "status", "-json"), session, session[:8])
		var want, got any
		s.NoError(json.Unmarshal([]byte(printed), &want))
		s.NoError(json.Unmarshal(shown.Cluster, &got))
		if !reflect.DeepEqual(want, got) {
			return fmt.Errorf("%s instead of %s", shown.Cluster, printed)
		}
		return nil
	}))
	s.Equal(s.CLI.Local(h1).Addresses[0].State, shown.Local.Addresses[0].State)
	s.Equal(h1.Name, shown.Local.Node)
}

// TestServiceTellsOfTheListener looks for the listener in Consul's catalog.
func TestServiceTellsOfTheListener(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	h1 := s.Servers[0]
	s.Await(scene.InState(startListening(s, h1, scene.Config{}), "active"))
	s.Await(scene.Expect("the service in the catalog", func() error {
		found, _, err := s.ConsulServer.API.Catalog().Service(s.Name, "metrics", nil)
		switch {
		case err != nil:
			return err
		case len(found) != 1:
			return fmt.Errorf("%d services", len(found))
		case found[0].ServicePort != s.HTTPPort || found[0].ServiceMeta["version"] == "":
			return fmt.Errorf("%+v", found[0])
		}
		return nil
	}))
}

// manyStreams are more than an instance serves at once.
const manyStreams = 1000

// TestManyEventStreams opens many event streams, and headers without an end. The instance goes
// on serving the address, answers others, and lets go of all when they have gone.
func TestManyEventStreams(t *testing.T) {
	s := scene.New(t)
	h1, h2 := s.Servers[0], s.Servers[1]
	owner := startListening(s, h1, scene.Config{})
	s.Await(scene.InState(owner, "active"))
	s.StartStandby(h2, scene.Config{})
	s.Await(s.OwnedBy(h1))
	s.RestartClient()
	open := 0
	for i := range manyStreams {
		conn, err := h1.Dial(t.Context(), "tcp", s.HTTP.Address())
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
		_ = conn.SetReadDeadline(time.Now().Add(scene.Soon))
		if line, err := bufio.NewReader(conn).ReadString('\n'); err == nil && strings.Contains(line, " 200 ") {
			open++
		}
	}
	s.Positive(open)
	s.Await(scene.Expect("an answer beside all these", func() error {
		code, _, err := s.HTTP.Try(h1, "/healthz")
		if err == nil && code != http.StatusOK {
			err = fmt.Errorf("status %d", code)
		}
		return err
	}))
	s.Running(owner)
	s.Pass(2 * scene.DeadMan)
	s.Owns(h1)
	s.Traffic.NoLongGap()
}
