package doctor

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFileModes(t *testing.T) {
	const task = "nomad/alloc/0a1b2c3d-0000-4000-8000-000000000001/vip/local"
	for name, test := range map[string]struct{ change, config, fix string }{
		"as installed":              {"true", "etc", ""},
		"a file":                    {"chmod 666 etc/a.hcl", "etc", "chmod o-w etc/a.hcl"},
		"a file that is not read":   {"install -m 666 /dev/null etc/notes", "etc", ""},
		"a directory":               {"chmod 777 etc", "etc/a.hcl", "chmod o-w etc"},
		"in a sticky directory":     {"chmod 1777 etc", "etc/a.hcl", ""},
		"a sticky directory":        {"chmod 1777 etc", "etc", "chmod o-w etc"},
		"behind a closed directory": {"chmod 666 etc/a.hcl; chmod 750 etc", "etc", ""},
		"a disabled file":           {"ln -s /dev/null etc/b.hcl", "etc", ""},
		"the target of a link":      {"chmod 666 etc/a.hcl; ln -s etc/a.hcl link", "link", "chmod o-w etc/a.hcl"},
		"a link":                    {"mkdir -m 777 open; ln -s ../etc open/link", "open/link/a.hcl", "chmod o-w open"},
		"a task of Nomad":           {"mkdir -p -m 777 " + task + "; cp etc/a.hcl " + task, task, "chmod 700 nomad"},
		"a closed allocation":       {"mkdir -p -m 777 " + task + "; chmod 700 " + task + "/../..", task, "chmod 700 nomad"},
	} {
		t.Run(name, func(t *testing.T) {
			dir, err := os.MkdirTemp("/tmp", "modes") // other users cannot reach t.TempDir
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
			t.Chdir(dir)
			fixAfter := func(script string) (fix string) {
				require.NoError(t, exec.Command("sh", "-ec", script).Run())
				for _, finding := range fileModes(&Facts{Exposed: readExposed([]string{test.config})}) {
					fix += strings.ReplaceAll(finding.Fix, dir+"/", "")
				}
				return fix
			}
			require.Equal(t, test.fix, fixAfter("umask 022; chmod 755 .; mkdir etc; touch etc/a.hcl; "+test.change))
			require.Empty(t, fixAfter(test.fix))
		})
	}
}
