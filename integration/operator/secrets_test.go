package operator

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// planted is in the configuration, and printed is in the output of programs and of checks in Consul.
const planted, printed = "hunter2", "swordfish"

// badAnswers are the answers of a faulty service, by path. ECHO stands for the secrets of the request.
var badAnswers = map[string]struct{ text, reason string }{
	"closed":   {"", "closed the connection"},
	"echo":     {"GET ECHO HTTP/1.1\r\n\r\n", "not valid HTTP"},
	"status":   {"HTTP/1.1 500 ECHO\r\n\r\n", "status 500"},
	"header":   {"HTTP/1.1 200 OK\r\n ECHO\r\n\r\n", "not valid HTTP"},
	"redirect": {"HTTP/1.1 302 Found\r\nLocation: /?ECHO\r\n\r\n", "status 302"},
	"location": {"HTTP/1.1 302 Found\r\nLocation: :ECHO\r\n\r\n", "not valid HTTP"},
	"body":     {"HTTP/1.1 200 OK\r\n\r\nECHO", "does not contain"},
	"short":    {"HTTP/1.1 200 OK\r\nContent-Length: 999\r\n\r\nECHO", "closed the connection"},
	"trailer":  {"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n0\r\nECHO\r\n\r\n", "not valid HTTP"},
}

// answerBadly gives one of badAnswers, and hangs for any other path.
func answerBadly(w http.ResponseWriter, r *http.Request) {
	answer, known := badAnswers[r.URL.Path[1:]]
	if !known {
		<-r.Context().Done()
		return
	}
	if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
		_, _ = io.WriteString(conn, strings.ReplaceAll(answer.text, "ECHO", r.URL.RawQuery+r.Header.Get("X-Pass")+r.Header.Get("Authorization")))
		_ = conn.Close()
	}
}

// faultyService starts a server with answerBadly on a host, and returns its address.
func faultyService(s *scene.Scene, h *lab.Host, start func(*httptest.Server)) string {
	l, err := h.Listen("tcp", "127.0.0.1:0")
	s.NoError(err)
	server := &httptest.Server{Listener: l, Config: &http.Server{Handler: http.HandlerFunc(answerBadly), ErrorLog: log.New(io.Discard, "", 0)}}
	start(server)
	s.T.Cleanup(server.Close)
	return l.Addr().String()
}

// failure is the body of a block with a secret, and a part of the reason for which it fails.
type failure struct{ lines, reason string }

// failingCommands are bodies of checks and of hooks.
var failingCommands = []failure{
	{`command = ["sh", "-c", "set -x; test $0 = ` + printed + ` || exit 3", "x", "` + planted + `"]`, "exit status 3 (the agent's log has the output)"},
	{`command = ["sh", "-c", "kill -9 $$", "` + planted + `"]`, "signal: killed"},
	{`command = ["sh", "-c", "sleep 100", "` + planted + `"]`, " time"},
	{`command = ["/no/such/program", "` + planted + `"]`, "no such file"},
	{`command = ["/etc/passwd", "` + planted + `"]`, "permission denied"},
}

// failingRequests returns the bodies of HTTP checks on a host, and of a check that follows one of Consul's.
func failingRequests(s *scene.Scene, h *lab.Host) []failure {
	plain, secure := faultyService(s, h, (*httptest.Server).Start), faultyService(s, h, (*httptest.Server).StartTLS)
	url := func(scheme, target string) string {
		return fmt.Sprintf("%s://user:%s@%s?pass=%[2]s", scheme, planted, target)
	}
	get := func(url, header string) string {
		return fmt.Sprintf("http = %q\nheader = { X-Pass = %q }\nexpect = \"pong\"", url, header)
	}
	consul, service := s.Cluster.Of(h).API.Agent(), s.Name+"-web"
	s.NoError(consul.ServiceRegister(&api.AgentServiceRegistration{
		Name: service, Check: &api.AgentServiceCheck{HTTP: url("http", plain+"/closed"), Interval: "1s"},
	}))
	s.T.Cleanup(func() { s.NoError(consul.ServiceDeregister(service)) })
	script := func(status string) failure { // as Nomad reports the result of a script
		id := s.Services.Register(h, status, status)
		s.NoError(consul.UpdateTTL(id, printed, status))
		return failure{fmt.Sprintf("service = %q", id), "is " + status + " (the agent's log has the output)"}
	}
	all := []failure{
		script(api.HealthWarning),
		script(api.HealthCritical),
		{get(url("http", plain+"/hang"), planted), "timed out"},
		{get(url("http", "127.0.0.1:1"), planted), "connection refused"},
		{get(url("http", plain), planted+"\n"), "invalid header"},
		{get(url("https", plain), planted), "HTTP response to HTTPS"},
		{get(url("https", secure), planted), "certificate"},
		{fmt.Sprintf("service = %q", service), "is critical (the agent's log has the output)"},
	}
	for path, answer := range badAnswers {
		all = append(all, failure{get(url("http", plain+"/"+path), planted), answer.reason})
	}
	return all
}

// TestSecretsStayOnTheHost plants a secret in each place of checks and hooks, makes them fail in each way, and searches
// all that the agent and the commands write. Only the log and doctor have the output of what has failed.
func TestSecretsStayOnTheHost(t *testing.T) {
	t.Parallel()
	s, dir := scene.New(t), t.TempDir()
	h := s.Servers[0]
	hcl := fmt.Sprintf("socket = %q\ndata_dir = %q\n", s.CLI.SocketOf(h), dir) + s.HTTP.Listening() + s.HCL(scene.Config{VIP: scene.KeepLine})
	reasons := map[netip.Addr]string{} // each failure has its own address, so that each is published
	for i, f := range append(failingRequests(s, h), failingCommands...) {
		vip := scene.Addr(192, 0, 2, byte(1+i))
		reasons[vip] = f.reason
		hcl += fmt.Sprintf("check \"c%d\" {\n%s\n}\n", i, f.lines) + scene.Block(vip, "bind = false", fmt.Sprintf(`require = ["c%d"]`, i))
	}
	for i, f := range failingCommands {
		vip := scene.Addr(192, 0, 2, byte(101+i))
		reasons[vip] = f.reason
		hcl += fmt.Sprintf("hook \"h%d\" {\n%s\non = [\"acquired\"]\nvips = [%q]\n}\n", i, f.lines, vip) + scene.Block(vip, "bind = false")
	}
	p := s.StartFrom(h, s.Configure(h, hcl))
	for vip, reason := range reasons {
		s.AwaitWithin(3*scene.Soon, scene.Expect(fmt.Sprintf("the status of %s to say %q", vip, reason), func() error {
			if out := s.CLI.Run(h, "status", vip.String()).Stdout; !strings.Contains(out, reason) {
				return errors.New(out)
			}
			return nil
		}))
	}

	s.Configure(h, s.HCL(scene.Config{})+strings.ReplaceAll(`
		check "a" { http = "htp://user:SECRET@web/?pass=SECRET" }
		check "b" { command = ["curl -u SECRET"] }
		check "c" { command = ["curl", SECRET] }`, "SECRET", planted))
	s.Signal(p, syscall.SIGHUP)
	s.Await(scene.Mentions(p, "configuration not reloaded"))
	s.Configure(h, hcl)

	s.Await(s.OwnedBy(h))
	outputs := outputsOf(s, h)
	s.NotContains(outputs["/"], s.Store.Session()[:9], "the session's ID on the page")
	for _, failed := range []string{"is warning; its output: ", "is critical; its output: ", "hook h0: exit status 3; its output: + test x = "} {
		s.Contains(outputs["doctor"], failed+printed)
	}
	s.Await(scene.Expect("the saved state", func() error {
		saved, err := os.ReadFile(filepath.Join(dir, "state.json"))
		outputs["the saved state"] = string(saved)
		return err
	}))
	s.Stop(p)
	outputs["the log"], outputs["doctor's own checks"] = p.String(), fmt.Sprint(s.CLI.Doctor(h))
	for name, text := range outputs {
		s.NotEmpty(text, name)
		s.NotContains(text, planted, name)
		switch name {
		case "the log", "doctor", "doctor's own checks":
			s.Contains(text, "test x = "+printed, name)
		default:
			s.NotContains(text, printed, name)
		}
		s.NotContains(text, base64.StdEncoding.EncodeToString([]byte("user:"+planted)), name)
	}
}

// outputsOf returns what Consul, the commands and the listener show of a running agent.
func outputsOf(s *scene.Scene, h *lab.Host) map[string]string {
	outputs := map[string]string{"doctor": fmt.Sprint(s.CLI.Doctor(h))}
	for _, command := range []string{"status", "members", "history", "status -local -socket=" + s.CLI.SocketOf(h)} {
		for _, line := range []string{command, command + " -json"} {
			r := s.CLI.Run(h, strings.Fields(line)...)
			outputs[line] = r.Stdout + r.Stderr
		}
	}
	for _, path := range []string{"/", "/v1/status", "/v1/outputs", "/metrics", "/readyz"} {
		_, outputs[path] = s.HTTP.Ask(h, path)
	}
	for _, prefix := range []string{s.Name + "/", s.Name + ".history/"} {
		s.Retry("reading the keys", func() error {
			pairs, _, err := s.ConsulServer.API.KV().List(prefix, nil)
			for _, pair := range pairs {
				outputs["the keys"] += string(pair.Value)
			}
			return err
		})
	}
	return outputs
}
