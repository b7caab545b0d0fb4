package scene

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// ending records how a test would have ended.
type ending struct {
	testing.TB
	how string
}

func (e *ending) Skip(...any)  { e.how = "skipped" }
func (e *ending) Fatal(...any) { e.how = "failed" }

func TestAMissIsRepeatedOrFails(t *testing.T) {
	miss := func(t *testing.T, want string) {
		e := &ending{TB: t}
		tryAgain(e, "a stall")
		assert.Equal(t, want, e.how)
	}
	runs := 0
	Tries(t, func(t *testing.T) {
		runs++
		switch runs {
		case 1:
			miss(t, "skipped")
		case 2:
			t.Run("a part", func(t *testing.T) { miss(t, "skipped") })
		}
	})
	assert.Equal(t, 3, runs)
	miss(t, "failed")
}

// TestEveryMissIsInATry reads the source of the lab's tests, because a run shows a missing Tries only if the machine stalls.
func TestEveryMissIsInATry(t *testing.T) {
	s := sources{bodies: map[types.Object]*ast.BlockStmt{}, info: types.Info{Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{}}}
	s.scene = s.read(t, ".")
	others, err := filepath.Glob("../*")
	require.NoError(t, err)
	for _, dir := range others {
		if filepath.Base(dir) != "scene" {
			s.read(t, dir)
		}
	}

	repeats := s.users("Tries", nil)
	misses := s.users("tryAgain", repeats)
	seen := 0
	for f, way := range misses {
		if f.Pkg() != s.scene {
			seen++
			if strings.HasPrefix(f.Name(), "Test") {
				t.Errorf("%s needs scene.Tries: %s", f.Pkg().Name(), way)
			}
		}
	}
	assert.Positive(t, seen, "functions of the areas that can miss")
}

// sources are the functions of this package and of those beside it.
type sources struct {
	files  token.FileSet
	info   types.Info
	scene  *types.Package
	bodies map[types.Object]*ast.BlockStmt
}

// Import implements [types.Importer]. No other package leads to a miss, so nothing has to be compiled.
func (s *sources) Import(name string) (*types.Package, error) {
	if path.Base(name) != "scene" {
		return nil, errors.ErrUnsupported
	}
	return s.scene, nil
}

func (s *sources) read(t *testing.T, dir string) *types.Package {
	names, err := filepath.Glob(dir + "/*.go")
	require.NoError(t, err)
	var files []*ast.File
	for _, name := range names {
		file, err := parser.ParseFile(&s.files, name, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		files = append(files, file)
	}
	pkg, _ := (&types.Config{Importer: s, Error: func(error) {}}).Check(dir, &s.files, files, &s.info) // imports are missing
	for _, file := range files {
		for _, decl := range file.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok && f.Body != nil {
				s.bodies[s.info.Defs[f.Name]] = f.Body
			}
		}
	}
	return pkg
}

func (s *sources) callee(call *ast.CallExpr) types.Object {
	name, _ := call.Fun.(*ast.Ident)
	if selector, ok := call.Fun.(*ast.SelectorExpr); ok {
		name = selector.Sel
	}
	return s.info.Uses[name]
}

// users returns the functions that lead to one of this package, each with its way there. What a function passes to one
// of the shields does not count, nor does a table in a function that uses a shield.
func (s *sources) users(name string, shields map[types.Object]string) map[types.Object]string {
	ways := map[types.Object]string{s.scene.Scope().Lookup(name): name}
	for known := 0; known < len(ways); {
		known = len(ways)
		for f, body := range s.bodies {
			ast.Inspect(body, func(n ast.Node) (enter bool) {
				var used types.Object
				switch n := n.(type) {
				case *ast.Ident:
					used = s.info.Uses[n]
				case *ast.CallExpr:
					used = s.callee(n)
				case *ast.CompositeLit:
					return shields[f] == ""
				}
				if ways[f] == "" && ways[used] != "" {
					ways[f] = f.Name() + " > " + ways[used]
				}
				return shields[used] == ""
			})
		}
	}
	return ways
}
