package cli

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"

	"github.com/consul-vip/consul-vip/config"
)

// packagedConfig is the directory that the systemd unit names.
const packagedConfig = "/etc/consul-vip"

func validateHelp() string {
	fs, _ := newValidateFlags(nil)
	return help("validate [FILE|DIR ...]", `
  Checks the files together with the CONSUL_VIP_... environment variables,
  as the agent does when it starts, and prints every problem with its position.
  Without a file it checks the environment alone if that has addresses, and
  otherwise reads /etc/consul-vip. It contacts neither Consul nor the network. A
  needless or unwise setting is a warning, which leaves the configuration valid.
  The file - is standard input.

  Exit codes: 0 valid, 2 usage, 3 at least one problem.`, fs)
}

func newValidateFlags(out io.Writer) (*flag.FlagSet, *paths) {
	fs := flagSet("validate", out)
	files := new(paths)
	fs.Var(files, "config", "a `file` or directory, as for the agent; the same as an argument")
	return fs, files
}

func (c *console) runValidate(args []string) int {
	fs, flagged := newValidateFlags(c.stderr)
	if err := parse(fs, args); err != nil {
		return exitCode(err)
	}
	files := append(*flagged, fs.Args()...)
	if len(files) == 0 && !addressesInEnvironment() {
		if _, err := os.Stat(c.packaged); errors.Is(err, os.ErrNotExist) {
			return report(c.stderr, usageError(fmt.Sprintf("validate needs a file or directory, or addresses in %s; there is no %s", config.VIPsVariable, c.packaged)))
		}
		files = []string{c.packaged}
	}
	texts, files, err := readStdin(c.stdin, files)
	if err != nil {
		return report(c.stderr, err)
	}
	cfg, err := texts.Load(os.Environ(), files...)
	if err != nil {
		return report(c.stderr, err)
	}
	for _, w := range cfg.Warnings {
		fmt.Fprintln(c.stderr, w)
	}
	content := counted(len(cfg.VIPs), "VIP")
	if len(cfg.Pools) > 0 {
		content += ", " + counted(len(cfg.Pools), "pool")
	}
	fmt.Fprintf(c.stdout, "The configuration is valid: %s.\n", content)
	return exitOK
}

func counted(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}

// addressesInEnvironment reports whether a configuration needs no file.
func addressesInEnvironment() bool {
	return config.Getenv(config.VIPsVariable) != "" || config.Getenv(config.PoolVariable) != ""
}
