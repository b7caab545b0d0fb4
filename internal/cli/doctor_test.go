package cli

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/cli/doctor"
)

func TestPrintFindings(t *testing.T) {
	findings := []doctor.Finding{
		{Check: "members", Status: doctor.Warning, Found: "h2\nok forged", Fix: "upgrade"},
		{Check: "consul-leave", Status: doctor.Problem, Found: "it leaves", Cost: "a move", Fix: "a = b", Where: "a file"},
	}
	var out strings.Builder
	printFindings(&out, findings)
	assert.Equal(t, `warning  members          h2 ok forged
                     fix: upgrade
problem  consul-leave     it leaves
                    cost: a move
                     fix: a = b
                      in: a file
`, out.String())
	assert.NoError(t, problemsIn(findings[:1]), "a warning")
	assert.Equal(t, exitFailure, exitCode(problemsIn(findings)))
}

func TestWarningsAndProblemsComeLast(t *testing.T) {
	var out strings.Builder
	printFindings(&out, []doctor.Finding{
		{Check: "a", Status: doctor.Problem},
		{Check: "b", Status: doctor.Warning},
		{Check: "c", Status: doctor.Skipped},
		{Check: "d", Status: doctor.Problem},
		{Check: "e", Status: doctor.OK},
	})
	assert.Equal(t, "skipped c ok e warning b problem a problem d", strings.Join(strings.Fields(out.String()), " "))
}

func TestDoctorRefusesBadInput(t *testing.T) {
	assert.Equal(t, exitUsage, run([]string{"doctor", "vip.hcl"}, io.Discard, io.Discard))
	assert.Equal(t, exitConfig, run([]string{"doctor", "-config=" + t.TempDir()}, io.Discard, io.Discard))
}

func TestDoctorFindsWhatTheAgentReads(t *testing.T) {
	for name, want := range map[string]bool{"a.hcl": true, "a.json": true, "A.HCL": true, ".a.hcl": false, "a.hcl.bak": false} {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), nil, 0o644))
		assert.Equal(t, want, config.HasFiles(dir), name)
	}
}
