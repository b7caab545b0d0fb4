package cli

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// loggers are the packages whose lines the agent logs.
var loggers = []string{
	".", "../agent", "../agent/checks", "../agent/vip", "../agent/fitness", "../agent/reset",
	"../agent/link", "../agent/hostwatch", "../system/health", "../agent/hook", "../system/daemon", "../system/nomad",
	"../agent/failover", "../report/history", "../agent/saved", "../report/status", "../report/status/page", "../../lease", "../../lease/consul", "../../announcer", "../../netif",
}

// TestLogLinesAreDocumented compares the source with docs/reference/logs.md, and with the list of the messages that need no
// explanation.
func TestLogLinesAreDocumented(t *testing.T) {
	doc, err := os.ReadFile("../../docs/reference/logs.md")
	require.NoError(t, err)
	plain, err := os.ReadFile("testdata/plain-log-lines.txt")
	require.NoError(t, err)
	rows := strings.Split(strings.TrimSpace(string(plain)), "\n")
	for _, m := range regexp.MustCompile("(?m)^\\| (?:(?:info|warn|error) \\| )?(`.*?`) \\|").FindAllStringSubmatch(string(doc), -1) {
		for _, text := range regexp.MustCompile("`[^`]+`").FindAllString(m[1], -1) {
			rows = append(rows, strings.Trim(text, "`"))
		}
	}
	lines := doctorWarnings(t)
	for _, dir := range loggers {
		lines = append(lines, logged(t, dir)...)
	}
	require.Greater(t, len(lines), 50)
	for _, line := range lines {
		documented := func(row string) bool { return strings.HasPrefix(line, row) || strings.HasSuffix(row, line) }
		assert.True(t, slices.ContainsFunc(rows, documented), "docs/reference/logs.md and testdata/plain-log-lines.txt lack %q", line)
	}
	for _, row := range rows {
		there := func(line string) bool { return strings.HasPrefix(line, row) || strings.HasSuffix(row, line) }
		assert.True(t, row == "vip" || row == "state" || slices.ContainsFunc(lines, there), "nothing logs %q", row)
	}
}

// doctorWarnings returns the messages that doctor.Warn can log. They are the last column of its table of checks.
func doctorWarnings(t *testing.T) (messages []string) {
	t.Helper()
	parsed, err := parser.ParseFile(token.NewFileSet(), "doctor/doctor.go", nil, 0)
	require.NoError(t, err)
	for node := range ast.Preorder(parsed) {
		table, ok := node.(*ast.ValueSpec)
		if !ok || table.Names[0].Name != "checks" {
			continue
		}
		for _, row := range table.Values[0].(*ast.CompositeLit).Elts {
			columns := row.(*ast.CompositeLit).Elts
			if message := constant(columns[len(columns)-1]); message != "" {
				messages = append(messages, message)
			}
		}
	}
	return messages
}

// logged returns the messages of the levels info, warn and error in a package, and the
// activities of its failure logs. Of a message that is put together only the constant part
// is known.
func logged(t *testing.T, dir string) (messages []string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	require.NoError(t, err)
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
		require.NoError(t, err)
		ast.Inspect(parsed, func(n ast.Node) bool {
			if call, ok := n.(*ast.CallExpr); ok {
				if message := messageOf(call); message != "" {
					messages = append(messages, message)
				}
			}
			return true
		})
	}
	return messages
}

// messageOf returns the message that a call logs, or the activity of a failure log. Empty: it
// is another call.
func messageOf(call *ast.CallExpr) string {
	f, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return ""
	}
	switch {
	case len(call.Args) > 0 && slices.Contains([]string{"Info", "Warn", "Error"}, f.Sel.Name):
		return constant(call.Args[0])
	case len(call.Args) == 2 && f.Sel.Name == "New" && isPackage(f.X, "failurelog"):
		return constant(call.Args[1])
	}
	return ""
}

func isPackage(x ast.Expr, name string) bool {
	ident, ok := x.(*ast.Ident)
	return ok && ident.Name == name
}

// constant returns the text of a literal, or that at the end of a sum.
func constant(x ast.Expr) string {
	switch x := x.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(x.Value)
		return text
	case *ast.BinaryExpr:
		return constant(x.Y)
	}
	return ""
}
