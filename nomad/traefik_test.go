package nomad_test

import (
	"os"
	"path"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/zclconf/go-cty/cty"
)

// The lab runs the job file with another web server. Only the tutorial's test has a real Traefik, so the two must agree.
func TestTraefikJobHasTheTutorialsSettings(t *testing.T) {
	t.Setenv("NOMAD_ADDR_http", "10.0.0.1:20000")
	page, err := os.ReadFile("../docs/start/ingress.md")
	require.NoError(t, err)
	j := load(t, traefikJob)
	task := labelled(t, labelled(t, j.job(t), "group", "traefik"), "task", "traefik")

	job, _, _ := strings.Cut(string(page), "\n## 2.") // later sections add flags
	var flags []string
	for _, found := range regexp.MustCompile(`(?m)^ +"(--[^"]+)",`).FindAllStringSubmatch(job, -1) {
		flags = append(flags, found[1])
	}
	args := get[[]string](t, j, block(t, task, "config"), "args")
	require.ElementsMatch(t, flags, append(args, "--global.checkNewVersion=false"))

	file := block(t, task, "template")
	require.Contains(t, args, "--providers.file.directory="+path.Dir(get[string](t, j, file, "destination")))
	require.Contains(t, job, strconv.Quote(get[string](t, j, file, "data")))
	require.True(t, j.configure(t, map[string]string{}).VIPs[0].ResetConnections)
}

// Traefik takes one file source, so the job must not add one to a user's arguments. Those may name the job's file.
func TestTraefikJobKeepsOwnArguments(t *testing.T) {
	for _, own := range []string{"--providers.file.filename=local/retry.yml", "--providers.file.directory=/etc/traefik/dynamic"} {
		j := load(t, traefikJob)
		j.set("traefik_args", cty.ListVal([]cty.Value{cty.StringVal(own)}))
		task := labelled(t, labelled(t, j.job(t), "group", "traefik"), "task", "traefik")
		require.Equal(t, []string{own}, get[[]string](t, j, block(t, task, "config"), "args"))
		require.Equal(t, "local/retry.yml", get[string](t, j, block(t, task, "template"), "destination"))
	}
}
