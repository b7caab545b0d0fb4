package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/keepalived"
)

type importCommand struct {
	stdin          io.Reader
	stdout, stderr io.Writer
}

func (*importCommand) Synopsis() string { return "Convert a keepalived configuration" }

func (c *importCommand) Help() string {
	fs, _ := c.flags(nil)
	return help("import [-config-id=ID] FILE|-", `
  Reads a keepalived configuration, from FILE or from standard input, and prints the
  equivalent consul-vip configuration. Comments name each line that has no counterpart,
  with the reason. It changes nothing, and needs neither keepalived nor Consul:

    consul-vip import /etc/keepalived/keepalived.conf > vip.hcl
    consul-vip validate vip.hcl

  Run it on each host, because priorities differ. docs/keepalived.md describes the
  migration.

  Exit codes: 0 converted, 1 failure, 2 usage, 3 FILE cannot be read or converted.`, fs)
}

func (c *importCommand) flags(out io.Writer) (*flag.FlagSet, *string) {
	fs := flagSet("import", out)
	return fs, fs.String("config-id", "", "read lines that begin with @ as on the host with this `id`, as keepalived -i does (default: this host's name up to the first dot)")
}

func (c *importCommand) Run(args []string) int {
	fs, id := c.flags(c.stderr)
	if err := parse(fs, args); err != nil {
		return exitCode(err)
	}
	if fs.NArg() != 1 {
		return report(c.stderr, usageError("import needs one file, or - for standard input"))
	}
	return report(c.stderr, c.convert(fs.Arg(0), *id))
}

// errImport means that a configuration of keepalived cannot be read or converted.
var errImport = errors.New("cannot import")

// convert prints the configuration for a file.
func (c *importCommand) convert(name, id string) error {
	text, err := c.read(name)
	if err != nil {
		return fmt.Errorf("%w %s: %w", errImport, name, err)
	}
	source := keepalived.Source{Name: filepath.Base(name), ID: id}
	if name == "-" {
		source.Name = "standard input"
	}
	if source.Dir, err = filepath.Abs(filepath.Dir(name)); err != nil {
		return err
	}
	if id == "" {
		host, err := os.Hostname()
		if err != nil {
			return err
		}
		source.ID, _, _ = strings.Cut(host, ".")
	}
	converted, err := keepalived.Import(text, source)
	if err != nil {
		return fmt.Errorf("%w %s: %w", errImport, source.Name, err)
	}
	_, err = c.stdout.Write(converted)
	return err
}

func (c *importCommand) read(name string) ([]byte, error) {
	if name == "-" {
		return io.ReadAll(c.stdin)
	}
	return os.ReadFile(name)
}
