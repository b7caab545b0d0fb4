// Assignments reports each statement that sets several values from several expressions, as in `a, b = x, y`, because a
// reader has to count commas to see which value goes where.
//
// It allows the results of one call, and a statement such as a swap, in which one value is read while it is set.
// Its arguments are the directories of packages, whose tests it leaves out.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"log"
	"os"
	"path/filepath"
	"strings"
)

func main() {
	log.SetFlags(0)
	failed := false
	for _, dir := range os.Args[1:] {
		found, err := check(dir)
		if err != nil {
			log.Fatal(err)
		}
		for _, position := range found {
			fmt.Printf("%s: write one assignment for each line\n", position)
			failed = true
		}
	}
	if failed {
		os.Exit(1)
	}
}

// check returns where the files in dir break the rule. It ignores build constraints, so it reads the files for all systems.
func check(dir string) ([]token.Position, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var found []token.Position
	files := token.NewFileSet()
	for _, entry := range entries {
		name := entry.Name()
		if !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(files, filepath.Join(dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		for node := range ast.Preorder(file) {
			if breaksRule(node) {
				found = append(found, files.Position(node.Pos()))
			}
		}
	}
	return found, nil
}

func breaksRule(node ast.Node) bool {
	switch node := node.(type) {
	case *ast.AssignStmt:
		return len(node.Rhs) > 1 && !readsWhatItSets(node)
	case *ast.ValueSpec:
		return len(node.Values) > 1
	}
	return false
}

// readsWhatItSets reports whether the expression for one target contains another target. On separate lines, the result
// would depend on their order.
func readsWhatItSets(assignment *ast.AssignStmt) bool {
	for i, target := range assignment.Lhs {
		for j, value := range assignment.Rhs {
			if i != j && contains(value, target) {
				return true
			}
		}
	}
	return false
}

// contains reports whether part occurs in whole. The name of a field, as in x.name, is not the variable of that name.
func contains(whole, part ast.Expr) bool {
	text := types.ExprString(part)
	fields := map[ast.Expr]bool{}
	for node := range ast.Preorder(whole) {
		if selector, ok := node.(*ast.SelectorExpr); ok {
			fields[selector.Sel] = true
		}
		if expr, ok := node.(ast.Expr); ok && !fields[expr] && types.ExprString(expr) == text {
			return true
		}
	}
	return false
}
