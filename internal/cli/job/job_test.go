package job

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"text/template"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/lib/printable"
)

// rendered returns what Nomad makes of each attribute named data. A real Nomad does so in integration/platform.
func rendered(t *testing.T, job string) (texts []string) {
	t.Helper()
	return renderedWith(t, job, "\n")
}

// renderedWith is rendered behind a pipe that writes this line end.
func renderedWith(t *testing.T, job, lineEnd string) (texts []string) {
	t.Helper()
	for _, data := range parsed(t, strings.ReplaceAll(printable.Text(job), "\n", lineEnd)) {
		tmpl, err := template.New("").Funcs(template.FuncMap{"env": strings.ToLower}).Parse(data)
		require.NoError(t, err)
		var text strings.Builder
		require.NoError(t, tmpl.Execute(&text, nil))
		texts = append(texts, text.String())
	}
	return texts
}

// parsed returns each attribute named data as Nomad stores it, in the order of the job.
func parsed(t *testing.T, job string) (templates []string) {
	t.Helper()
	file, diags := hclsyntax.ParseConfig([]byte(job), "job", hcl.InitialPos)
	require.Empty(t, diags)
	require.Empty(t, hclsyntax.VisitAll(file.Body.(*hclsyntax.Body), func(n hclsyntax.Node) hcl.Diagnostics {
		if a, ok := n.(*hclsyntax.Attribute); ok && a.Name == "data" {
			data, diags := a.Expr.Value(nil)
			require.Empty(t, diags)
			templates = append(templates, data.AsString())
		}
		return nil
	}))
	return templates
}

func FuzzLiteral(f *testing.F) {
	for _, text := range []string{
		"a\n", "no newline ", "\n\n", "${a} %{b}\n", "$${a} %%{b} $$${c}\n", "{{ env \"x\" }}\n", "EOT\n \tEOT \nEOT", "$\n%\n{\n{",
		"\"\\n'`\r\n\r", "Latin-1 \xe4\n", "e\u0301\n", "\u00a0\x1b\x00\ufffd\n", "${~ a ~}\n", "${${%{\n",
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		job := "data = <<EOT\n" + literal(text) + "EOT\n"
		require.Equal(t, []string{text}, rendered(t, job))
		require.Equal(t, text, unescape(parsed(t, job)[0]))
	})
}

func TestOrdinaryLinesStayReadable(t *testing.T) {
	require.Equal(t, "\tkey = \"$${env(\"ü\")}\"\n", literal("\tkey = \"${env(\"ü\")}\"\n"))
}

func written(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func TestFiles(t *testing.T) {
	texts := []string{"# Latin-1 \xe4\r\nvip \"10.77.0.1\" {}", `{"vip": {"10.77.0.2": {}}}` + "\n", "log_level = \"warn\"\n"}
	job, _, err := Render(Options{}, nil,
		written(t, "vip.hcl", texts[0]), written(t, "empty.hcl", ""), filepath.Dir(written(t, "vip.hcl", texts[1])), written(t, `${a} "b`, texts[2]))
	require.NoError(t, err)
	assert.Equal(t, texts, rendered(t, job)[2:])
	for _, name := range []string{"1-vip.hcl", "2-vip.hcl", "3-__a___b"} {
		assert.Contains(t, job, `"-config=${NOMAD_TASK_DIR}/`+name+`"`)
		assert.Contains(t, job, `"local/`+name+`"`)
	}
	assert.Equal(t, string(hclwrite.Format([]byte(job))), job)
}

func TestMemoryGrowsInSteps(t *testing.T) {
	for addresses, memory := range map[int]int{0: 128, 499: 128, 500: 168, 2000: 288} {
		text := `pool "p" { addresses = ["10.77.0.0/24"] }` + "\n"
		for i := range addresses {
			text += fmt.Sprintf("vip \"fd77::1:%x\" {}\n", i)
		}
		job, _, err := Render(Options{}, nil, written(t, "vip.hcl", text))
		require.NoError(t, err)
		assert.Contains(t, job, fmt.Sprintf("memory = %d\n", memory))
	}
}

func TestLineEnds(t *testing.T) {
	const text = "vip \"10.77.0.1\" {}\n\nhook \"h\" {\n  on = [\"acquired\"]\n  command = [\"sh\", \"-c\", <<EOT\n  true\nEOT\n  ]\n}\n"
	for name, file := range map[string]string{"LF": text, "CRLF": strings.ReplaceAll(text, "\n", "\r\n"), "mixed": strings.Replace(text, "\n", "\r\n", 3)} {
		checked, err := config.Texts{"vip.hcl": []byte(file)}.Load(nil, "vip.hcl")
		require.NoError(t, err)
		job, _, err := Render(Options{}, nil, written(t, "vip.hcl", file))
		require.NoError(t, err)
		for _, pipe := range []string{"\n", "\r\n"} {
			loaded, err := config.Texts{"vip.hcl": []byte(renderedWith(t, job, pipe)[2])}.Load(nil, "vip.hcl")
			require.NoError(t, err, "%s through %q", name, pipe)
			assert.Equal(t, checked, loaded, "%s through %q", name, pipe)
		}
	}
}
