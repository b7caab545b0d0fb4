package nomad_test

// A job as Nomad reads it.

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"text/template"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/stretchr/testify/require"
	"github.com/zclconf/go-cty/cty"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/cli/job"
)

// jobFile is a parsed job file and the scope in which Nomad evaluates it.
type jobFile struct {
	body *hclsyntax.Body
	eval *hcl.EvalContext
}

// printed returns the job for a configuration.
func printed(t *testing.T, o job.Options, configuration string) *jobFile {
	t.Helper()
	text, _, err := job.Render(o, config.Texts{"vip.hcl": []byte(configuration)}, "vip.hcl")
	require.NoError(t, err)
	return parse(t, text)
}

// parse parses a job, whose variables get their defaults.
func parse(t *testing.T, text string) *jobFile {
	t.Helper()
	file, diags := hclsyntax.ParseConfig([]byte(text), "job", hcl.InitialPos)
	require.False(t, diags.HasErrors(), "%v", diags)
	body := file.Body.(*hclsyntax.Body)
	vars := map[string]cty.Value{}
	for _, b := range blocks(body, "variable") {
		vars[b.Labels[0]], diags = b.Body.Attributes["default"].Expr.Value(nil)
		require.False(t, diags.HasErrors(), "%v", diags)
	}
	return &jobFile{body: body, eval: &hcl.EvalContext{
		Variables: map[string]cty.Value{"var": cty.ObjectVal(vars), "NOMAD_TASK_DIR": cty.StringVal("local")},
	}}
}

func (j *jobFile) job(t *testing.T) *hclsyntax.Body { return block(t, j.body, "job") }

// group is the group of the agent, and task its task.
func (j *jobFile) group(t *testing.T) *hclsyntax.Body {
	return labelled(t, j.job(t), "group", "consul-vip")
}
func (j *jobFile) task(t *testing.T) *hclsyntax.Body { return block(t, j.group(t), "task") }

// restartsForEver requires that Nomad never gives up on a group.
func (j *jobFile) restartsForEver(t *testing.T, group *hclsyntax.Body) {
	t.Helper()
	restart := block(t, group, "restart")
	require.Equal(t, "delay", get[string](t, j, restart, "mode"))
	require.Less(t, get[int](t, j, restart, "attempts")*int(duration(t, j, restart, "delay")),
		int(duration(t, j, restart, "interval")), "otherwise Nomad refuses the job")
}

// render returns the files and the variables that the task's templates give on a client with this metadata.
func (j *jobFile) render(t *testing.T, meta map[string]string) (files config.Texts, env map[string]string) {
	t.Helper()
	files = config.Texts{}
	env = map[string]string{"NOMAD_ADDR_http": "10.0.0.1:20000", "NOMAD_ALLOC_DIR": "/alloc", "NOMAD_SECRETS_DIR": "/secrets"}
	client := maps.Clone(env)
	maps.Copy(client, meta)
	for _, b := range blocks(j.task(t), "template") {
		tmpl, err := template.New("data").Funcs(template.FuncMap{
			"env": func(name string) string { return client[name] },
		}).Parse(get[string](t, j, b.Body, "data"))
		require.NoError(t, err)
		var text strings.Builder
		require.NoError(t, tmpl.Execute(&text, nil))
		files[get[string](t, j, b.Body, "destination")] = []byte(text.String())
		if b.Body.Attributes["env"] == nil {
			continue
		}
		for line := range strings.Lines(text.String()) {
			name, value, _ := strings.Cut(line, "=")
			env[name] = strings.Trim(value, "'\"\n")
		}
	}
	return files, env
}

// configure loads the files that the task's arguments name, as the agent does on a client with this metadata.
func (j *jobFile) configure(t *testing.T, meta map[string]string) *config.Config {
	t.Helper()
	files, env := j.render(t, meta)
	args := get[[]string](t, j, block(t, j.task(t), "config"), "args")
	require.Equal(t, "agent", args[0])
	var paths []string
	for _, arg := range args[1:] {
		paths = append(paths, strings.TrimPrefix(arg, "-config="))
	}
	cfg, _, err := files.Collect(env, paths...)
	require.NoError(t, err)
	return cfg
}

// blocks returns the blocks of that kind in body.
func blocks(body *hclsyntax.Body, kind string) hclsyntax.Blocks {
	return slices.DeleteFunc(slices.Clone(body.Blocks), func(b *hclsyntax.Block) bool { return b.Type != kind })
}

// block returns the only block of that kind in body.
func block(t *testing.T, body *hclsyntax.Body, kind string) *hclsyntax.Body {
	t.Helper()
	return only(t, body, kind, func(*hclsyntax.Block) bool { return true })
}

// labelled returns the only block of that kind and with that label in body.
func labelled(t *testing.T, body *hclsyntax.Body, kind, label string) *hclsyntax.Body {
	t.Helper()
	return only(t, body, kind, func(b *hclsyntax.Block) bool { return slices.Contains(b.Labels, label) })
}

// only returns the only block of that kind in body that is wanted.
func only(t *testing.T, body *hclsyntax.Body, kind string, wanted func(*hclsyntax.Block) bool) *hclsyntax.Body {
	t.Helper()
	var found []*hclsyntax.Body
	for _, b := range blocks(body, kind) {
		if wanted(b) {
			found = append(found, b.Body)
		}
	}
	require.Len(t, found, 1, "%s blocks", kind)
	return found[0]
}

// get evaluates an attribute as Nomad does.
func get[T any](t *testing.T, j *jobFile, body *hclsyntax.Body, name string) T {
	t.Helper()
	require.Contains(t, body.Attributes, name)
	var v T
	diags := gohcl.DecodeExpression(body.Attributes[name].Expr, j.eval, &v)
	require.False(t, diags.HasErrors(), "%v", diags)
	return v
}

func duration(t *testing.T, j *jobFile, body *hclsyntax.Body, name string) time.Duration {
	t.Helper()
	d, err := time.ParseDuration(get[string](t, j, body, name))
	require.NoError(t, err)
	return d
}
