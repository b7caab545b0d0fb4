// Package source reads the code of the package under test, for tests of a rule such as "only this function may call that method".
package source

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Uses returns each place where the package, without its tests, selects a method or field that has one of the names. A place has the
// form "function: name". The places of one file are in the order of its text.
func Uses(t *testing.T, names ...string) (uses []string) {
	t.Helper()
	paths, err := filepath.Glob("*.go")
	require.NoError(t, err)
	for _, path := range slices.DeleteFunc(paths, func(path string) bool { return strings.HasSuffix(path, "_test.go") }) {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		function := ""
		for node := range ast.Preorder(file) {
			switch n := node.(type) {
			case *ast.FuncDecl:
				function = n.Name.Name
			case *ast.SelectorExpr:
				if slices.Contains(names, n.Sel.Name) {
					uses = append(uses, function+": "+n.Sel.Name)
				}
			}
		}
	}
	return uses
}
