package compat

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// agent is the program's agent in a network namespace of its own, without Consul.
type agent struct {
	*exec.Cmd
	t   *testing.T
	dir string // has its sockets and its log
}

// startAgent starts an agent with more lines for its consul block and its vip block. It has
// one of everything that a metric is about.
func startAgent(t *testing.T, consul, vip string) *agent {
	t.Helper()
	dir := t.TempDir()
	file := writeConfig(t, fmt.Sprintf(`
		socket = "%[1]s/local"
		http { address = "unix://%[1]s/http" }
		consul {
			address = "unix://%[1]s/consul"
			%[2]s
		}
		check "ok" { command = ["/bin/true"] }
		hook "none" {
			on      = ["acquired"]
			command = ["/bin/true"]
		}
		vip "10.77.0.100" {
			bind    = false
			require = ["ok"]
			%[3]s
		}`, dir, consul, vip))
	log, err := os.Create(filepath.Join(dir, "log"))
	require.NoError(t, err)
	defer log.Close()
	a := &agent{exec.CommandContext(t.Context(), binary, "agent", "-config="+file), t, dir}
	a.Env, a.Stderr = []string{}, log
	a.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
	}
	if err := a.Start(); err != nil {
		skipUnlessCI(t, "needs user namespaces: "+err.Error())
	}
	t.Cleanup(func() { _ = a.Wait() }) // the test's context has killed it
	a.awaitLog("answering HTTP requests", 1)
	a.awaitLog("answering status -local", 1)
	return a
}

// awaitLog waits until the log has a text that many times.
func (a *agent) awaitLog(text string, times int) {
	a.t.Helper()
	require.EventuallyWithT(a.t, func(c *assert.CollectT) {
		log, _ := os.ReadFile(filepath.Join(a.dir, "log"))
		assert.Equal(c, times, strings.Count(string(log), text), "%q in the log:\n%s", text, log)
	}, 30*time.Second, 10*time.Millisecond)
}

// get requests a path at one of the agent's sockets.
func (a *agent) get(socket, path string) *http.Response {
	a.t.Helper()
	client := http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", filepath.Join(a.dir, socket))
	}}}
	response, err := client.Get("http://localhost" + path)
	require.NoError(a.t, err)
	a.t.Cleanup(func() { _ = response.Body.Close() })
	return response
}

func TestRoutes(t *testing.T) {
	t.Parallel()
	a := startAgent(t, "", "")
	for socket, routes := range map[string]map[string]int{
		"local": {"/v1/status": 200},
		"http": {
			"/": 200, "/events": 200, "/page.css": 200, "/page.js": 200, "/icon.svg": 200, "/metrics": 200, "/healthz": 200,
			"/readyz": 503, "/v1/status": 200, "/no-such-route": 404,
		},
	} {
		for path, want := range routes {
			assert.Equal(t, want, a.get(socket, path).StatusCode, "GET %s at the %s socket", path, socket)
		}
	}
}

// needCluster are the metrics that need other members, a group, a pool or a Consul that asks for a certificate.
var needCluster = []string{
	"consul_vip_host_check_misses_total", "consul_vip_service_address", "consul_vip_ignored_tags",
	"consul_vip_group_address", "consul_vip_group_disputed", "consul_vip_group_owners", "consul_vip_certificate_timestamp_seconds",
}

func TestMetrics(t *testing.T) {
	t.Parallel()
	scraped, err := io.ReadAll(startAgent(t, "", "").get("http", "/metrics").Body)
	require.NoError(t, err)
	// This page is generated, and has the metrics that only appear beside other members.
	page, err := os.ReadFile(filepath.Join(root, "docs", "reference", "metrics.md"))
	require.NoError(t, err)

	for _, line := range released(t, "metrics.txt") {
		words := strings.Fields(line)
		name, kind, labels := words[0], words[1], words[2:]
		series := regexp.MustCompile(`(?m)^` + name + `(_count)?[{ ].*`).Find(scraped)
		if series == nil && slices.Contains(needCluster, name) {
			assert.Contains(t, string(page), strings.ReplaceAll(fmt.Sprintf("| `%s` | %s | `%s` |", name, kind, strings.Join(labels, "` `")), "``", ""))
			continue
		}
		assert.True(t, strings.Contains(string(scraped), "# TYPE "+name+" "+kind+"\n"), "there is no %s %s", kind, name)
		var got []string
		for _, m := range regexp.MustCompile(`[{,](\w+)="`).FindAllSubmatch(series, -1) {
			got = append(got, string(m[1]))
		}
		assert.Subset(t, got, labels, "labels of %s", name)
	}
}

// TestWarnings runs a configuration of the first release that version 0.2.0 refused.
func TestWarnings(t *testing.T) {
	t.Parallel()
	a := startAgent(t, fmt.Sprintf("prefix = %q", strings.Repeat("p", 89)), `preempt_delay = "20s"`)
	const warning = "[WARN]  configuration warning: "
	a.awaitLog(warning, 1)
	require.NoError(t, a.Process.Signal(syscall.SIGHUP))
	a.awaitLog("configuration reloaded", 1)
	a.awaitLog(warning, 2)

	file := writeConfig(t, `vip "10.77.0.100" { preempt_delay = "20s" }`)
	code, out := consulVIP(t, "validate", file)
	assert.Zero(t, code)
	assert.Contains(t, out, file+":1:21: Warning: Needless preempt_delay.")
}
