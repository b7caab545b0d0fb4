// Command release builds everything that a release consists of: an archive for each platform,
// debs, rpms and one image for Linux, a list of the modules in the program, and their
// checksums. Once Go has the modules, it needs no network. The same commit gives the same bytes on
// every machine with the same version of Go.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
)

// root is the directory of the repository. `go run` and `go test` start here.
const root = "../.."

func main() {
	out := flag.String("out", filepath.Join(root, "dist"), "the directory to write to; it must not exist")
	only := flag.String("only", "", "build for one platform, such as amd64, also from changes that have no commit")
	flag.Parse()
	if err := run(*out, *only); err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

// run builds the release into a directory. With the name of a platform it builds a trial.
func run(out, only string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	r, err := identify(ctx, root)
	if err != nil {
		return err
	}
	chosen := platforms
	if only == "" {
		err = r.check(ctx)
	} else {
		chosen, err = named(only)
	}
	if err != nil {
		return err
	}
	files, err := r.build(ctx, chosen)
	if err != nil {
		return err
	}
	return write(out, files)
}

// write makes a directory with these files.
func write(dir string, files map[string][]byte) error {
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	for name, data := range files {
		if err := os.WriteFile(filepath.Join(dir, name), data, 0o644); err != nil {
			return err
		}
	}
	return nil
}
