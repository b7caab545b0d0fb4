package simulation

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	gotoken "go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// typeChecker finds what the compiler would reject in a changed file of the program. It reads the
// file's package against the export data of its imports, which takes milliseconds, not a build.
type typeChecker struct {
	files    *gotoken.FileSet
	imports  types.Importer
	packages map[string]listedPackage // by directory
}

// listedPackage is a package as "go list" prints it.
type listedPackage struct {
	Dir, ImportPath, Export string
	GoFiles                 []string
}

// loadProgram lists the packages that the simulation runs. Go's build cache has them already.
func loadProgram(t *testing.T) *typeChecker {
	t.Helper()
	list := exec.CommandContext(t.Context(), "go", "list", "-deps", "-export", "-json=Dir,ImportPath,Export,GoFiles", ".")
	list.Stderr = os.Stderr
	out, err := list.Output()
	require.NoError(t, err)
	c := &typeChecker{files: gotoken.NewFileSet(), packages: map[string]listedPackage{}}
	exports := map[string]string{}
	for d := json.NewDecoder(bytes.NewReader(out)); d.More(); {
		var p listedPackage
		require.NoError(t, d.Decode(&p))
		c.packages[p.Dir], exports[p.ImportPath] = p, p.Export
	}
	c.imports = importer.ForCompiler(c.files, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	return c
}

// check returns the first error of a package in which one file has this text.
func (c *typeChecker) check(file, text string) error {
	p := c.packages[filepath.Dir(file)]
	if !slices.Contains(p.GoFiles, filepath.Base(file)) {
		return fmt.Errorf("the simulation does not run %s", file)
	}
	var parsed []*ast.File
	for _, name := range p.GoFiles {
		var source any // nil: the parser reads the file
		if name == filepath.Base(file) {
			source = text
		}
		f, err := parser.ParseFile(c.files, filepath.Join(p.Dir, name), source, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		parsed = append(parsed, f)
	}
	_, err := (&types.Config{Importer: c.imports}).Check(p.ImportPath, c.files, parsed, nil)
	return err
}

func TestTypeCheckerRejectsWhatTheCompilerRejects(t *testing.T) {
	if race {
		t.Skip("has one goroutine, and is ten times slower with the race detector")
	}
	program := loadProgram(t)
	file, text := mutations[0].apply(t)
	for added, want := range map[string]string{
		"func _() { unused := 1 }": "declared and not used",
		"func _() { renamed() }":   "undefined: renamed",
		"func _() {":               "expected '}'",
	} {
		require.ErrorContains(t, program.check(file, text+added), want)
	}
	require.ErrorContains(t, program.check(strings.Replace(file, ".go", "_moved.go", 1), text), "does not run")
}
