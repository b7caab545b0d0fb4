package status

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestExamples has the alerts and the dashboard use metrics that there are.
func TestExamples(t *testing.T) {
	exists := scrape(t, withVIPs(1))
	for _, file := range []string{"alerts.yml", "alerts_test.yml", "grafana.json"} {
		text, err := os.ReadFile(filepath.Join("../../../examples", file))
		require.NoError(t, err)
		used := regexp.MustCompile(`\bconsul_vip_[a-z_]+`).FindAllString(string(text), -1)
		require.NotEmpty(t, used)
		for _, name := range used {
			for _, part := range []string{"_bucket", "_sum", "_count"} { // of a histogram
				if whole := strings.TrimSuffix(name, part); exists[whole] != nil {
					name = whole
				}
			}
			require.Contains(t, exists, name, "%s uses %s", file, name)
		}
	}
}
