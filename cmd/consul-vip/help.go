package main

import (
	"bytes"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// overview returns the help text of the program, which lists its commands.
func overview(commands map[string]command) string {
	text := "Usage: consul-vip [--version] [--help] <command> [<args>]\n\nAvailable commands are:\n"
	for _, name := range slices.Sorted(maps.Keys(commands)) {
		text += fmt.Sprintf("    %-11s %s\n", name, commands[name].Synopsis())
	}
	return text
}

// help returns the help text of a command: its usage, its description and its
// flags. fs may be nil.
func help(usage, text string, fs *flag.FlagSet) string {
	var b strings.Builder
	b.WriteString("Usage: consul-vip " + usage + "\n" + text + "\n")
	if fs != nil {
		var flags bytes.Buffer
		fs.SetOutput(&flags)
		fs.PrintDefaults()
		b.WriteString("\nOptions:\n\n" + flags.String())
	}
	return strings.TrimRight(b.String(), "\n")
}
