package nomad_test

import (
	"os"
	"regexp"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

// The lab runs the job file with another web server. Only the tutorial's test has a real Traefik, so the two must agree.
func TestTraefikJobHasTheTutorialsSettings(t *testing.T) {
	t.Setenv("NOMAD_ADDR_http", "10.0.0.1:20000")
	page, err := os.ReadFile("../docs/start/ingress.md")
	require.NoError(t, err)
	j := load(t, traefikJob)
	task := labelled(t, labelled(t, j.job(t), "group", "traefik"), "task", "traefik")

	var flags []string
	for _, found := range regexp.MustCompile(`(?m)^ +"(--[^"]+)",`).FindAllSubmatch(page, -1) {
		flags = append(flags, string(found[1]))
	}
	args := get[[]string](t, j, block(t, task, "config"), "args")
	require.ElementsMatch(t, flags, append(args, "--global.checkNewVersion=false"))

	file := block(t, task, "template")
	require.Contains(t, args, "--providers.file.filename="+get[string](t, j, file, "destination"))
	require.Contains(t, string(page), strconv.Quote(get[string](t, j, file, "data")))
	require.True(t, j.configure(t, map[string]string{}).VIPs[0].ResetConnections)
}
