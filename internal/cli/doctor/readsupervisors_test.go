package doctor

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/report/status"
)

// TestSkippedUnitBesideAnotherAgent gives doctor one sign at a time that something else runs the agent. Permissions or an
// outage can hide the other signs.
func TestSkippedUnitBesideAnotherAgent(t *testing.T) {
	dir := t.TempDir()
	const systemctl = "#!/bin/sh\necho ActiveState=inactive; echo Result=exec-condition; echo 'ExecCondition={ code=exited ; status=226 }'\n"
	require.NoError(t, os.WriteFile(filepath.Join(dir, "systemctl"), []byte(systemctl), 0o755))
	t.Setenv("PATH", dir)
	for name, test := range map[string]struct {
		change   func(*Facts)
		reported bool
	}{
		"no agent":      {func(*Facts) {}, true},
		"a member key":  {func(f *Facts) { f.join(member(1, vip4)) }, false},
		"a socket":      {func(f *Facts) { f.Agent = &status.Snapshot{Started: time.Now()} }, false},
		"a task":        {func(f *Facts) { f.Task = new(Task) }, false},
		"an allocation": {func(f *Facts) { f.Supervisors = []Supervisor{{Name: "Nomad"}} }, false},
	} {
		f := healthy()
		f.join()
		f.Agent, f.Nomad = nil, nil
		test.change(f)
		f.readSupervisors(t.Context())
		assert.Equal(t, test.reported, slices.ContainsFunc(f.Supervisors, Supervisor.failing), "%s: %v", name, f.Supervisors)
	}
}
