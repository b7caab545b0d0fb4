//go:build linux

package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/agent"
	"github.com/consul-vip/consul-vip/internal/lib/printable"
	"github.com/consul-vip/consul-vip/internal/report/status"
	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// Fields of a standing, for the address a.
const (
	takesA       = `"member":{"vips":{"a":100}}`
	takesForShop = `"member":{"vips":{"a":100},"services":{"shop":["a"]}}`
	failsCheck   = `"member":{"vips":{"a":2102},"unfit":{"check web: refused":["a"]},"meanings":{"check web: refused":{"kind":"not-passing","check":"web"}}}`
	sickService  = `"member":{"vips":{"a":2102},"unfit":{"not healthy":["a"]},"meanings":{"not healthy":{"kind":"not-passing"}}}`
	leftService  = `"member":{"vips":{"a":2102},"unfit":{"its service has left this node":["a"]}}`
	lacksLink    = `"member":{"ineligible":{"the link is down":["a"]}}`
	brokenHook   = `"broken_hooks":{"mail":"/x does not exist"}`
	lacksScript  = `"member":{"vips":{"a":100},` + brokenHook + "}," + brokenHook
	undecided    = `,"undecided":["web"]`
)

func standing(t *testing.T, fields string) (s status.Standing) {
	t.Helper()
	require.NoError(t, json.Unmarshal([]byte("{"+fields+"}"), &s))
	return s
}

func TestJudgeReload(t *testing.T) {
	const stranger = "a machine that is no member has new, with the MAC m"
	for name, tt := range map[string]struct {
		before, now, faults string
		final               bool
	}{
		"nothing changes":           {takesA, takesA, "", true},
		"a check fails":             {takesA, failsCheck, "this host can no longer serve a: check web: refused", true},
		"a pool's service fails":    {takesForShop, sickService, "", true},
		"a pool's service leaves":   {takesForShop, leftService, "", true},
		"a sick service gets it":    {takesA, sickService, "this host can no longer serve a: not healthy", true},
		"a replica":                 {failsCheck, failsCheck, "", true},
		"a repair":                  {failsCheck, takesA, "", true},
		"a fault that may pass":     {takesA, lacksLink, "this host can no longer serve a: the link is down", false},
		"an address is removed":     {takesA, `"member":{}`, "", true},
		"it is still released":      {takesA, takesA + `,"ending":true`, "", false},
		"the owner's check runs":    {takesA, takesA + undecided, "check web has no result", false},
		"it had no result before":   {takesA + undecided, takesA + undecided, "", true},
		"a hook lacks its program":  {takesA, lacksScript, `this host cannot run the hook "mail": /x does not exist`, true},
		"it did so before":          {lacksScript, lacksScript, "", true},
		"a repair shows an old one": {lacksLink + "," + brokenHook, lacksScript, "", true},
		"it lacked another one":     {strings.Replace(lacksScript, "/x", "/y", 2), lacksScript, `this host cannot run the hook "mail": /x does not exist`, true},
		"the new address arrives":   {takesA, takesA + `,"awaited":{"new":{}}`, "", false},
		"a stranger has it":         {takesA, takesA + `,"awaited":{"new":{"stranger":"m","blocks":true}}`, stranger, true},
		"a stranger had it":         {takesA, takesA + `,"awaited":{"new":{"stranger":"m"}}`, stranger, false},
		"a stranger has an old one": {takesA, takesA + `,"awaited":{"a":{"stranger":"m","blocks":true}}`, "", true},
	} {
		v := judgeReload(standing(t, tt.before), standing(t, tt.now), []string{"new"})
		assert.Equal(t, tt.faults, printable.Error(errors.Join(v.faults...)), name)
		assert.Equal(t, tt.final, v.final, name)
	}
}

// changingHost is an agent whose standing depends on the time since the reload.
type changingHost struct {
	status.Reloader
	began time.Time
	at    func(time.Duration) status.Standing
}

func (h changingHost) Standing(context.Context) (status.Standing, error) {
	return h.at(time.Since(h.began)), nil
}

func TestAwaitVerdict(t *testing.T) {
	const decides = time.Minute
	for name, tt := range map[string]struct {
		first  string
		lasts  time.Duration
		then   string
		faults int
	}{
		"a slow check fails":              {takesA + undecided, decides, failsCheck, 1},
		"a slow check passes":             {takesA + undecided, decides, takesA, 0},
		"a check never decides":           {takesA + undecided, time.Hour, takesA, 1},
		"the result is published late":    {takesA, reloadPoll + reloadPoll/2, failsCheck, 1},
		"a fault passes":                  {lacksLink, settleTime, takesA, 0},
		"a fault stays":                   {lacksLink, time.Hour, takesA, 1},
		"a failed check is not outwaited": {failsCheck, time.Second, takesA, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			host := changingHost{began: time.Now(), at: func(since time.Duration) status.Standing {
				if since < tt.lasts {
					return standing(t, tt.first)
				}
				return standing(t, tt.then)
			}}
			faults, _, err := awaitVerdict(t.Context(), host, status.ReloadResult{Baseline: status.Baseline{Standing: standing(t, takesA)}, Decides: *status.Left(decides)})
			require.NoError(t, err, name)
			assert.Len(t, faults, tt.faults, name)
		})
	}
}

func TestNewlyGranted(t *testing.T) {
	now := kv.Member{Services: map[string][]string{"shop": {"old", "told", "y"}, "blog": {"x"}}}
	assert.Equal(t, []string{"x", "y"}, newlyGranted(kv.Member{VIPs: map[string]kv.Rank{"old": {Priority: 1}}}, now, []string{"told"}))
}

func TestReviewChange(t *testing.T) {
	cfg := fixture.Config(t, "", "10.0.0.2")
	change := agent.Change{Added: []netip.Addr{netip.MustParseAddr("10.0.0.2")}, Removed: []netip.Addr{netip.MustParseAddr("10.0.0.1")}}
	typo := fixture.KeysWith(map[string][2]string{
		"p/.members/h1": {`{"ineligible":{"why":["10.0.0.1"]},"meanings":{"why":{"kind":"no-interface"}}}`, "s"},
	})
	for name, tt := range map[string]struct {
		keys      *kv.State
		remove    []string
		objection string
	}{
		"without Consul":       {nil, nil, "the new configuration lacks 10.0.0.1"},
		"named":                {nil, []string{"10.0.0.1"}, ""},
		"named again":          {nil, []string{"10.0.0.1", "10.0.0.9"}, ""},
		"another is named":     {nil, []string{"10.0.0.9"}, "the new configuration lacks 10.0.0.1"},
		"a named one stays":    {nil, []string{"10.0.0.1", "10.0.0.2"}, "-remove names 10.0.0.2, but the new configuration still has it"},
		"a typo needs no name": {typo, nil, ""},
	} {
		change.Keys = tt.keys
		result, err := reviewChange(cfg, change, tt.remove)
		assert.Equal(t, tt.objection, printable.Error(err), name)
		assert.Equal(t, []string{"+ 10.0.0.2", "- 10.0.0.1"}, result.Changes, name)
	}
}

func TestReloadRefusesBadInput(t *testing.T) {
	socket := "-socket=" + filepath.Join(t.TempDir(), "none")
	for _, tt := range []struct {
		args, complaint string
		code            int
	}{
		{"vip.hcl", "the files that it was started with", exitUsage},
		{"-remove=web", `"web"`, exitUsage},
		{"-pid=0", "-pid needs the ID of a process", exitUsage},
		{"-pid=-1", "-pid needs the ID of a process", exitUsage},
		{fmt.Sprint("-force -pid=", os.Getpid()), "neither -remove nor -force", exitUsage},
		{"", `no agent listens there: start the agent`, exitFailure},
	} {
		var stdout, stderr strings.Builder
		assert.Equal(t, tt.code, run(append([]string{"reload", socket}, strings.Fields(tt.args)...), &stdout, &stderr), tt.args)
		assert.Contains(t, stderr.String(), tt.complaint, tt.args)
	}
}

// Another agent's answer says nothing about the unit's process.
func TestClientOfAnotherProcess(t *testing.T) {
	path := filepath.Join(t.TempDir(), "sock")
	l, err := status.ListenSocket(t.Context(), path)
	require.NoError(t, err)
	server := &http.Server{Handler: http.NewServeMux()}
	go func() { _ = server.Serve(l) }()
	defer server.Close()
	_, err = askReload(t.Context(), status.Client{Path: path, PID: os.Getpid()}, status.ReloadRequest{})
	assert.ErrorIs(t, err, status.ErrUnknownRequest)
	_, err = askReload(t.Context(), status.Client{Path: path, PID: os.Getppid()}, status.ReloadRequest{})
	assert.ErrorIs(t, err, status.ErrNoAgent)
}

func TestBaselineLastsAnHourFromTheLastRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s reloadService
		kept := status.Baseline{Added: []string{"a"}}
		s.keep(kept)
		synctest.Sleep(baselineTime - time.Second)
		s.keep(kept)
		synctest.Sleep(baselineTime - time.Second)
		assert.Equal(t, &kept, s.baseline.Load())
		synctest.Sleep(2 * time.Second)
		assert.Nil(t, s.baseline.Load())
	})
}
