// Command replay writes overlay.json into the directory that its argument names. A test that is built with
// "-overlay overlay.json" runs each synctest bubble in the same way every time.
//
// The overlay is made from the installed Go: edits.go changes some lines, and _runtime.go joins the runtime. If that does
// not fit, the command says so and writes an overlay that changes nothing. Go's build cache goes by the content of the
// files, so all checkouts share what was compiled with it.
//
// With the same commit, Go version and kind of processor, a seed gives the same trace, whose digest the run prints. After a
// violation, the simulation leaves out the faults that it does not need. It prints the command that repeats the rest, and
// names a file with the logs and frames. A run with ONLY always writes that file. An added log line keeps the order of events; an added
// timer or select may change it.
//
// Without the overlay a violation may not repeat. So go test ./... skips the clusters.
package main

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
)

//go:embed _runtime.go
var addition string

func main() {
	log.SetFlags(0)
	log.SetPrefix("replay: ")
	if len(os.Args) != 2 {
		log.Fatal("expected one argument, a directory")
	}
	dir, err := filepath.Abs(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	if err := prepare(overlay(dir), edits, log.Default()); err != nil {
		log.Fatal(err)
	}
}

// prepare writes the overlay, or an empty one and a warning.
func prepare(o overlay, edits []edit, warn *log.Logger) error {
	if err := o.try(edits); err != nil {
		warn.Printf("a seed will not repeat exactly, because the overlay does not fit %s: %v", runtime.Version(), err)
		return o.write("", nil)
	}
	return nil
}

// overlay is the absolute path of the directory with the changed files and their index.
type overlay string

func (o overlay) index() string { return filepath.Join(string(o), "overlay.json") }

// try writes the overlay and compiles what it changes. Go refuses it for a toolchain in the module cache.
func (o overlay) try(edits []edit) error {
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return fmt.Errorf("go env: %w", err)
	}
	src := filepath.Join(strings.TrimSpace(string(root)), "src")
	files, err := apply(src, edits)
	if err != nil {
		return err
	}
	if err := o.write(src, files); err != nil {
		return err
	}
	out, err := exec.Command("go", "build", "-overlay", o.index(), "context", "math/rand").CombinedOutput()
	if err != nil {
		return fmt.Errorf("go build: %w: %.200q", err, out)
	}
	return nil
}

// apply returns the text of each changed or added file, by its name below src.
func apply(src string, edits []edit) (map[string]string, error) {
	files := map[string]string{"runtime/replay.go": addition}
	for _, e := range edits {
		if files[e.file] == "" {
			text, err := os.ReadFile(filepath.Join(src, e.file))
			if err != nil {
				return nil, err
			}
			files[e.file] = string(text)
		}
		if n := strings.Count(files[e.file], e.from); n != 1 {
			return nil, fmt.Errorf("%s has %q %d times", e.file, e.from, n)
		}
		files[e.file] = strings.Replace(files[e.file], e.from, strings.ReplaceAll(e.to, "$0", e.from), 1)
	}
	return files, nil
}

// write writes the files and their index. No name ends in .go, so that no tool takes the directory for a package.
func (o overlay) write(src string, files map[string]string) error {
	if err := os.MkdirAll(string(o), 0o755); err != nil {
		return err
	}
	replace := map[string]string{}
	for name, text := range files {
		changed := filepath.Join(string(o), strings.ReplaceAll(name, "/", "-")+".txt")
		replace[filepath.Join(src, name)] = changed
		if err := update(changed, text); err != nil {
			return err
		}
	}
	index, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return err
	}
	return update(o.index(), string(index))
}

// update leaves a file alone that has this text already, because another target of make may be compiling it.
func update(name, text string) error {
	if old, err := os.ReadFile(name); err == nil && string(old) == text {
		return nil
	}
	return os.WriteFile(name, []byte(text), 0o644)
}
