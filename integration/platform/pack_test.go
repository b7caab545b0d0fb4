package platform

// The Nomad Pack in packaging/pack must give the same job as nomad/consul-vip.nomad.hcl.

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"text/template"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/stretchr/testify/require"
	ctyjson "github.com/zclconf/go-cty/cty/json"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// values are variables of the pack or of a job file: strings, lists, maps and booleans.
type values map[string]any

// TestPack has Nomad parse the job of the pack and the job file, with the same variables.
func TestPack(t *testing.T) {
	t.Parallel()
	scene.HasNomad(t)
	jobFile := scene.ReadFile(t, jobFiles(t), "consul-vip.nomad.hcl")
	for name, tt := range map[string]struct {
		set   values
		edits []string // what the pack's own variables do to the job file: old, new, ...
	}{
		"defaults":          {set: values{"image": "consul-vip:1"}},
		"variables of both": {set: values{"image": "consul-vip:2", "vips": []any{"10.77.0.1", "fd77::1/64"}, "prefix": "edge", "log_level": "debug"}},
		"failover":          {set: values{"image": "consul-vip:1", "vips": []any{"10.77.0.1"}, "pool": []any{"10.77.0.100"}, "on_outage": "failover"}},
		"a pool":            {set: values{"image": "consul-vip:1", "pool": []any{"10.77.0.100-10.77.0.150", "fd77::100/120"}}},
		"config and env":    {set: values{"image": "consul-vip:1", "config": ownConfig, "env": values{"CONSUL_HTTP_TOKEN": `a"b\`, "X": "<&>"}}},
		"many addresses":    {set: values{"image": "consul-vip:1", "vips": scene.Addrs(1, 1, 100)}},
		"variables of the pack": {
			set: values{"image": "consul-vip:1", "interface": "eth1", "job_name": "edge", "datacenters": []any{"dc1", "dc2"}, "node_pool": "metal"},
			edits: []string{
				`job "consul-vip" {`, "job \"edge\" {\n  datacenters = [\"dc1\", \"dc2\"]\n  node_pool = \"metal\"",
				"# With task_identity", "CONSUL_VIP_VIP_INTERFACE='eth1'\n          # With task_identity",
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			want := parseJob(t, strings.NewReplacer(tt.edits...).Replace(jobFile), tt.set)
			tt.set["nomad_before_1_8"] = lacksDisconnect(t)
			require.JSONEq(t, want, parseJob(t, renderPack(t, tt.set), nil))
		})
	}
}

// TestPackDisconnect covers the line that the lab's Nomad cannot parse, whichever that is.
func TestPackDisconnect(t *testing.T) {
	t.Parallel()
	newer := renderPack(t, values{"image": "consul-vip:1"})
	older := renderPack(t, values{"image": "consul-vip:1", "nomad_before_1_8": true})
	require.Contains(t, newer, disconnect)
	require.Equal(t, strings.Replace(newer, disconnect, olderDisconnect, 1), older)
}

// TestPackHasOnlyAJob reads the pack's job with the schema of nomad-pack 0.4.1 and 0.4.2. If that fails, they do
// not mark the job as theirs, and later refuse to update or stop it.
func TestPackHasOnlyAJob(t *testing.T) {
	t.Parallel()
	file, diags := hclsyntax.ParseConfig([]byte(renderPack(t, values{"image": "consul-vip:1"})), "job", hcl.InitialPos)
	require.Empty(t, diags)
	_, diags = file.Body.Content(&hcl.BodySchema{Blocks: []hcl.BlockHeaderSchema{{Type: "job", LabelNames: []string{"name"}}}})
	require.Empty(t, diags)
}

// packDir returns the directory of the pack.
func packDir(t *testing.T) string {
	t.Helper()
	return filepath.Join(shippedJobs(t), "..", "packaging", "pack")
}

// renderPack renders the pack as nomad-pack does, so that the tests do not need that program. It has
// only those of nomad-pack's functions that the template uses.
func renderPack(t *testing.T, set values) string {
	t.Helper()
	vars := packDefaults(t)
	maps.Copy(vars, set)
	tmpl, err := template.New("job").Delims("[[", "]]").Funcs(template.FuncMap{
		"var": func(name string, vars values) (any, error) {
			value, ok := vars[name]
			if !ok {
				return nil, fmt.Errorf("no variable %q", name)
			}
			return value, nil
		},
		"b64enc": func(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) },
		"toJson": func(v any) (string, error) {
			text, err := json.Marshal(v)
			return string(text), err
		},
	}).Parse(scene.ReadFile(t, packDir(t), "templates", "consul-vip.nomad.tpl"))
	require.NoError(t, err)
	var job strings.Builder
	require.NoError(t, tmpl.Execute(&job, vars))
	file, diags := hclwrite.ParseConfig([]byte(job.String()), "job", hcl.InitialPos) // as when it adds its metadata
	require.Empty(t, diags)
	return string(file.Bytes())
}

// packDefaults returns the variables of the pack that have a default.
func packDefaults(t *testing.T) values {
	t.Helper()
	file, diags := hclsyntax.ParseConfig([]byte(scene.ReadFile(t, packDir(t), "variables.hcl")), "variables.hcl", hcl.InitialPos)
	require.False(t, diags.HasErrors(), "%v", diags)
	defaults := values{}
	for _, variable := range file.Body.(*hclsyntax.Body).Blocks {
		attr, ok := variable.Body.Attributes["default"]
		if !ok {
			continue
		}
		value, diags := attr.Expr.Value(nil)
		require.False(t, diags.HasErrors(), "%v", diags)
		text, err := ctyjson.Marshal(value, value.Type())
		require.NoError(t, err)
		var v any
		require.NoError(t, json.Unmarshal(text, &v))
		defaults[variable.Labels[0]] = v
	}
	return defaults
}

// parseJob returns the job that Nomad would submit, as JSON. Variables that the file does not have
// are ignored.
func parseJob(t *testing.T, file string, set values) string {
	t.Helper()
	job, err := tryJob(t, file, set)
	require.NoError(t, err)
	return job
}

// tryJob is parseJob for a job that Nomad may refuse.
func tryJob(t *testing.T, file string, set values) (string, error) {
	t.Helper()
	nomad, err := lab.Nomad.Find()
	require.NoError(t, err)
	args := []string{"job", "run", "-output", "-hcl2-strict=false"}
	for name, value := range set {
		text, ok := value.(string)
		if !ok {
			list, err := json.Marshal(value)
			require.NoError(t, err)
			text = string(list)
		}
		args = append(args, "-var="+name+"="+text)
	}
	path := filepath.Join(t.TempDir(), "job.nomad.hcl")
	require.NoError(t, os.WriteFile(path, []byte(file), 0o644))
	cmd := exec.CommandContext(t.Context(), nomad, append(args, path)...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	job, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%w: %s", err, &stderr)
	}
	return string(job), nil
}
