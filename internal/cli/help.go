package cli

import (
	"flag"
	"fmt"
	"strings"

	"github.com/consul-vip/consul-vip/lease/consul"
)

const introduction = `consul-vip keeps a virtual IP on one healthy host of a Nomad or Consul cluster.

    echo 'vip "10.77.0.100" {}' >vip.hcl
    consul-vip deploy vip.hcl
    consul-vip status

Usage: consul-vip [--version] [--help] <command> [<args>]
`

// commandGroups lists each command once, in the order in which a new user needs them.
var commandGroups = []struct {
	title string
	names []string
}{
	{"Set up", []string{"validate", "policy", "doctor", "deploy", "job", "agent", "import"}},
	{"Look", []string{"status", "history", "members", "pools", "probe"}},
	{"Operate", []string{"reload", "drain", "undrain", "move", "unpin", "release"}},
	{"Other", []string{"announce", "stop", "version"}},
}

// overview returns the help text of the program, which lists its commands.
func overview() string {
	text := introduction
	for _, group := range commandGroups {
		text += "\n" + group.title + ":\n"
		for _, name := range group.names {
			text += fmt.Sprintf("    %-11s %s\n", name, commands[name].synopsis)
		}
	}
	return text + "\nFor the options of a command, run \"consul-vip help COMMAND\"."
}

// help returns the help text of a command: its usage, its description, its own flags, and then those that
// say how to connect to Consul. fs may be nil.
func help(usage, text string, fs *flag.FlagSet) string {
	var b strings.Builder
	list := func(title string, fs *flag.FlagSet) {
		b.WriteString("\n" + title + ":\n\n")
		fs.SetOutput(&b)
		fs.PrintDefaults()
	}
	b.WriteString("Usage: consul-vip " + usage + "\n" + text + "\n")
	switch {
	case fs == nil:
	case fs.Lookup("http-addr") == nil:
		list("Options", fs)
	default:
		own, connection := splitFlags(fs)
		list("Options", own)
		list("Connection to Consul", connection)
	}
	return strings.TrimRight(b.String(), "\n")
}

// splitFlags divides the flags of a command that connects to Consul.
func splitFlags(fs *flag.FlagSet) (own, connection *flag.FlagSet) {
	own = new(flag.FlagSet)
	connection = new(flag.FlagSet)
	new(consul.Flags).Register(connection)
	fs.VisitAll(func(f *flag.Flag) {
		if connection.Lookup(f.Name) == nil {
			own.Var(f.Value, f.Name, f.Usage)
		}
	})
	return own, connection
}
