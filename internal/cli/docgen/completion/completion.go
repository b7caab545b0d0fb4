// Package completion writes the scripts that complete command lines of consul-vip in bash, zsh
// and fish, from the help texts of the commands. The program does not contain it.
package completion

import (
	"embed"
	"fmt"
	"slices"
	"strings"
	"text/template"

	"github.com/consul-vip/consul-vip/internal/cli/docgen/usage"
)

// The scripts ask `consul-vip status -json` for names, which others may have written into
// Consul. These commands of sed let only those pass in which no shell finds anything to
// expand. Each line of the JSON has one key.
const (
	addresses = `s/^    "vip": "\([0-9a-f.:]*\)",$/\1/p`
	nodes     = `s/^        "node": "\([0-9A-Za-z][0-9A-Za-z._-]*\)",$/\1/p`
)

var (
	//go:embed *.tmpl
	files embed.FS

	scripts = template.Must(template.New("").Funcs(template.FuncMap{
		"addresses": func() string { return addresses },
		"nodes":     func() string { return nodes },
		"flags":     flags,
		"zshSpec":   zshSpec,
		"zshText":   zshText.Replace,
		"zshAction": zshAction,
		"fishText":  fishText.Replace,
		"fishValue": fishValue,
	}).ParseFS(files, "*.tmpl"))
)

// Scripts returns the scripts by the names of their files.
func Scripts(commands []usage.Command) (map[string]string, error) {
	all := map[string]string{}
	for name, from := range map[string]string{"consul-vip.bash": "bash.tmpl", "_consul-vip": "zsh.tmpl", "consul-vip.fish": "fish.tmpl"} {
		var b strings.Builder
		if err := scripts.ExecuteTemplate(&b, from, commands); err != nil {
			return nil, fmt.Errorf("writing %s: %w", name, err)
		}
		all[name] = b.String()
	}
	return all, nil
}

// flags are the flags of a command, with the one that all have.
func flags(c usage.Command) []usage.Flag {
	return append(slices.Clip(c.Flags), usage.Flag{Name: "help", Usage: "show the help text"})
}

// zshText escapes a text between single quotes in which a colon separates two parts.
var zshText = strings.NewReplacer(`\`, `\\`, `'`, `'\''`, `:`, `\:`, `[`, `\[`, `]`, `\]`)

// zshSpec describes a flag to _arguments.
func zshSpec(f usage.Flag) string {
	spec := "-" + f.Name
	if strings.Contains(f.Usage, "may be repeated") {
		spec = "*" + spec
	}
	if f.Value == "" {
		return spec + "[" + zshText.Replace(f.Usage) + "]"
	}
	message, action := f.Value, zshAction(f.Value)
	if strings.Contains(f.Value, "|") {
		message = "value"
	}
	return spec + "=[" + zshText.Replace(f.Usage) + "]:" + message + ":" + action
}

// zshAction is what _arguments does to complete a value or an argument. A blank does nothing.
func zshAction(value string) string {
	switch value {
	case "file", "path", "FILE|DIR":
		return "_files"
	case "directory":
		return "_files -/"
	case "interface":
		return "_net_interfaces"
	case "node":
		return "_consul_vip_nodes"
	case "ADDRESS":
		return "_consul_vip_addresses"
	}
	if strings.Contains(value, "|") {
		return "(" + strings.ReplaceAll(value, "|", " ") + ")"
	}
	return " "
}

// fishText escapes a text between single quotes.
var fishText = strings.NewReplacer(`\`, `\\`, `'`, `\'`)

// fishValue are the options of fish's complete for a value or an argument.
func fishValue(value string) string {
	switch value {
	case "":
		return ""
	case "file", "path", "FILE|DIR":
		return " -r -F"
	case "directory":
		return " -x -a '(__fish_complete_directories)'"
	case "interface":
		return " -x -a '(__fish_print_interfaces)'"
	case "node":
		return " -x -a '(__consul_vip_nodes)'"
	case "ADDRESS":
		return " -x -a '(__consul_vip_addresses)'"
	}
	if strings.Contains(value, "|") {
		return " -x -a '" + strings.ReplaceAll(value, "|", " ") + "'"
	}
	return " -x"
}
