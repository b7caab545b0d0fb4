package cli

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/lib/setting"
)

// flagSet returns an empty set of flags for a command. The flag package accepts
// one dash or two.
func flagSet(name string, stderr io.Writer) *flag.FlagSet {
	fs := flag.NewFlagSet("consul-vip "+name, flag.ContinueOnError)
	fs.SetOutput(stderr)
	fs.Usage = func() {
		fmt.Fprintf(fs.Output(), "For usage see consul-vip %s --help\n", name)
	}
	return fs
}

// parse parses args, in which flags may precede and follow the arguments, up to "--". Afterwards
// fs.Args returns the arguments. It prints a mistake and returns it as a usageError.
func parse(fs *flag.FlagSet, args []string) error {
	arguments := []string{"--"}
	for len(args) > 0 {
		if len(arguments) > 1 && isFile(fs, args[0]) {
			arguments, args = append(arguments, args[0]), args[1:]
			continue
		}
		// The flag package stops at the first argument.
		if err := fs.Parse(args); errors.Is(err, flag.ErrHelp) {
			return err
		} else if err != nil {
			return usageError(err.Error())
		}
		last := "" // the word before the rest
		if n := len(args) - fs.NArg(); n > 0 {
			last = args[n-1]
		}
		args = fs.Args()
		if last == "--" || len(args) == 0 {
			arguments = append(arguments, args...)
			break
		}
		if isSwitch(fs, last) && (args[0] == "true" || args[0] == "false") {
			err := usageError(fmt.Sprintf("%s takes its value after an equals sign: write %[1]s=%s", last, args[0]))
			report(fs.Output(), err)
			return err
		}
		arguments, args = append(arguments, args[0]), args[1:]
	}
	return fs.Parse(arguments)
}

// isFile reports whether word names a file and no flag. In a list of files, a name may begin with a dash.
func isFile(fs *flag.FlagSet, word string) bool {
	_, err := os.Lstat(word)
	return err == nil && fs.Lookup(strings.TrimLeft(word, "-")) == nil
}

// isSwitch reports whether word is a flag that needs no value.
func isSwitch(fs *flag.FlagSet, word string) bool {
	f := fs.Lookup(strings.TrimLeft(word, "-"))
	if f == nil || !strings.HasPrefix(word, "-") {
		return false
	}
	b, ok := f.Value.(interface{ IsBoolFlag() bool })
	return ok && b.IsBoolFlag()
}

// parseAddress parses an argument that names an address. It ignores a prefix length or netmask, so
// that the address can be copied from a vip block or from "ip address". It also ignores a zone
// and the brackets of a URL.
func parseAddress(text string) (netip.Addr, error) {
	host := strings.TrimSpace(text)
	if inner, ok := strings.CutPrefix(host, "["); ok && strings.HasSuffix(inner, "]") {
		host = strings.TrimSuffix(inner, "]")
	}
	addr, err := netip.ParseAddr(host)
	if prefix, prefixErr := netip.ParsePrefix(host); prefixErr == nil {
		addr = prefix.Addr()
		err = nil
	} else if prefix, maskErr := config.ParseAddress(host); maskErr == nil {
		addr = prefix.Addr()
		err = nil
	}
	if err != nil {
		return addr, usageError(setting.NotAnAddress(text).Error())
	}
	return addr.Unmap().WithZone(""), nil
}

// given reports whether a flag is on the command line.
func given(fs *flag.FlagSet, name string) (given bool) {
	fs.Visit(func(f *flag.Flag) { given = given || f.Name == name })
	return given
}

// noArguments returns a usageError if there is an argument.
func noArguments(fs *flag.FlagSet, args []string) error {
	if len(args) > 0 {
		return usageError(fmt.Sprintf("%s takes no arguments, got %q", commandName(fs), strings.Join(args, " ")))
	}
	return nil
}

// commandName is the name of the command that has the flags, such as "move".
func commandName(fs *flag.FlagSet) string { return strings.TrimPrefix(fs.Name(), "consul-vip ") }

// paths are the values of a flag that may be given several times.
type paths []string

func (p *paths) String() string     { return strings.Join(*p, " ") }
func (p *paths) Set(s string) error { *p = append(*p, s); return nil }

// oneNode is the value of drain's -node. With a plain string, a repeated flag would drain only the last node, and succeed.
type oneNode string

func (n *oneNode) String() string { return string(*n) }

func (n *oneNode) Set(name string) error {
	if *n != "" && string(*n) != name {
		return fmt.Errorf("the flag takes one node, and already names %s", *n)
	}
	*n = oneNode(name)
	return nil
}

// seconds is the value of a flag: a duration such as 500ms, or a number of seconds.
type seconds time.Duration

func (s seconds) String() string { return time.Duration(s).String() }

func (s *seconds) Set(text string) error {
	d, err := time.ParseDuration(text)
	if err != nil {
		if n, numberErr := strconv.ParseUint(text, 10, 32); numberErr == nil {
			d = time.Duration(n) * time.Second
			err = nil
		}
	}
	switch {
	case err != nil:
		return errors.New("not a duration; use a value such as 10s")
	case d < 0:
		return errors.New("must not be negative")
	}
	*s = seconds(d)
	return nil
}
