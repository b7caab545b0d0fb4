package compat

import (
	"cmp"
	"encoding/json"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestFields checks the JSON documents whose Go types are not exported. No run of the program
// shows all their optional fields, so it reads the source: for each file testdata/*.fields, some
// struct of the program must have all its fields, whatever the struct's name and package.
func TestFields(t *testing.T) {
	t.Parallel()
	structs := structsOfProgram(t)
	files, err := filepath.Glob("testdata/*.fields")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		want := released(t, filepath.Base(file))
		missing := want // in the closest struct
		for _, fields := range structs {
			m := slices.DeleteFunc(slices.Clone(want), func(field string) bool {
				return slices.Contains(fields, field) || slices.Contains(fields, strings.TrimSuffix(field, optional))
			})
			if len(m) < len(missing) {
				missing = m
			}
		}
		assert.Empty(t, missing, "fields of %s that are gone, have another type, or have become optional", file)
	}
}

// optional marks a field that is left out when it is empty.
const optional = " optional"

// goPackage is a package as `go list` describes it.
type goPackage struct {
	ImportPath, Dir, Export string
	GoFiles                 []string
}

// structsOfProgram returns the JSON fields of each struct in the program's packages.
func structsOfProgram(t *testing.T) (structs [][]string) {
	t.Helper()
	list := output(t, root, "go", "list", "-deps", "-export", "-json=ImportPath,Dir,Export,GoFiles", "./cmd/consul-vip")
	packages := map[string]goPackage{}
	for d := json.NewDecoder(strings.NewReader(list)); d.More(); {
		var p goPackage
		require.NoError(t, d.Decode(&p))
		packages[p.ImportPath] = p
	}
	fset := token.NewFileSet()
	checker := types.Config{Importer: importer.ForCompiler(fset, "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(packages[path].Export)
	})}
	for path, p := range packages {
		if !strings.HasPrefix(path, module+"/") {
			continue
		}
		var files []*ast.File
		for _, name := range p.GoFiles {
			file, err := parser.ParseFile(fset, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			require.NoError(t, err)
			files = append(files, file)
		}
		info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}
		_, err := checker.Check(path, fset, files, info)
		require.NoError(t, err)
		for expr, v := range info.Types {
			if _, ok := expr.(*ast.StructType); ok {
				structs = append(structs, jsonFields("", v.Type.(*types.Struct)))
			}
		}
	}
	return structs
}

// jsonFields describes the tagged fields of a struct, and of those inside it, by lines such as
// "stations[].node string optional".
func jsonFields(prefix string, s *types.Struct) (lines []string) {
	for i := range s.NumFields() {
		field := s.Field(i)
		tag, tagged := reflect.StructTag(s.Tag(i)).Lookup("json")
		name, options, _ := strings.Cut(tag, ",")
		suffix, kind, inner := jsonType(field.Type())
		switch {
		case !tagged && field.Embedded() && inner != nil && inner != s:
			lines = append(lines, jsonFields(prefix, inner)...)
		case tagged && tag != "-" && field.Exported():
			path := prefix + cmp.Or(name, field.Name()) + suffix
			if strings.Contains(options, "omit") {
				kind += optional
			}
			lines = append(lines, path+" "+kind)
			if inner != nil && inner != s {
				lines = append(lines, jsonFields(path+".", inner)...)
			}
		}
	}
	return lines
}

// jsonType returns how a type is encoded: its containers, such as "[]" for an array, the kind of
// value in them, and the struct if that is an object of fields.
func jsonType(t types.Type) (containers, kind string, fields *types.Struct) {
	has := func(method string) bool { return types.NewMethodSet(types.NewPointer(t)).Lookup(nil, method) != nil }
	switch {
	case has("MarshalText"):
		return "", "string", nil
	case has("MarshalJSON"):
		return "", types.TypeString(t, (*types.Package).Name), nil
	}
	switch t := t.Underlying().(type) {
	case *types.Pointer:
		return jsonType(t.Elem())
	case *types.Slice:
		containers, kind, fields = jsonType(t.Elem())
		return "[]" + containers, kind, fields
	case *types.Map:
		containers, kind, fields = jsonType(t.Elem())
		return "{}" + containers, kind, fields
	case *types.Struct:
		return "", "object", t
	case *types.Basic:
		if t.Info()&types.IsNumeric != 0 {
			return "", "number", nil
		}
	}
	return "", t.Underlying().String(), nil
}
