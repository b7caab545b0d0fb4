package nomad

import (
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestCloseAllocation(t *testing.T) {
	const open, closed fs.FileMode = 0o755, 0o700
	var (
		alone     = answers("identity", `{"AllocatedResources":{"Tasks":{"vip":{}}}}`)
		withWeb   = answers("identity", `{"AllocatedResources":{"Tasks":{"vip":{},"web":{}}}}`)
		denied    = fails(http.StatusForbidden)
		mustNotBe = http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("Nomad was asked") })
	)
	for name, tt := range map[string]struct {
		nomad       http.Handler
		started     []string
		before, now fs.FileMode
	}{
		"alone":                       {alone, []string{"vip"}, open, closed},
		"alone, without an answer":    {denied, []string{"vip"}, open, closed},
		"a task that starts later":    {withWeb, []string{"vip"}, open, open},
		"a task, without an answer":   {denied, []string{"vip", "web"}, open, open},
		"a restart in the allocation": {mustNotBe, []string{"vip"}, closed, closed},
	} {
		t.Run(name, func(t *testing.T) {
			asTask(t, tt.nomad, httptest.NewServer(denied))
			dir := filepath.Join(t.TempDir(), "a1")
			for _, sub := range append(tt.started, "alloc") {
				require.NoError(t, os.MkdirAll(filepath.Join(dir, sub), 0o777))
			}
			require.NoError(t, os.Chmod(dir, tt.before))
			require.NoError(t, os.Chmod(filepath.Join(dir, "vip"), open))
			t.Setenv("NOMAD_ALLOC_DIR", filepath.Join(dir, "alloc"))
			t.Setenv("NOMAD_TASK_NAME", "vip")

			require.NoError(t, CloseAllocation(t.Context()))
			for _, path := range []string{dir, filepath.Join(dir, "vip")} {
				info, err := os.Stat(path)
				require.NoError(t, err)
				assert.Equal(t, tt.now, info.Mode().Perm(), path)
			}
		})
	}
}

func TestAllocationDirectory(t *testing.T) {
	for _, tt := range []struct{ shared, id, want string }{
		{"/opt/nomad/data/alloc/a1/alloc", "a1", "/opt/nomad/data/alloc/a1"},
		{"/alloc", "a1", "/allocation"},
		{"/srv/alloc", "a1", ""},
		{"/srv/alloc", "", ""},
		{"", "", ""},
	} {
		dir, err := allocationDirectory(tt.shared, tt.id)
		assert.Equal(t, tt.want, dir, tt)
		assert.Equal(t, tt.want == "", err != nil, "%v: %v", tt, err)
	}
}
