// Package usage reads the help texts of the commands. The manual and the completion of shells
// are made from them, so that nothing has to be written twice. The program does not contain it.
package usage

import (
	"fmt"
	"regexp"
	"strings"
)

// Command is a command as its help text describes it.
type Command struct {
	Name     string
	Synopsis string // one line that says what it does
	Usage    string // its command line, such as "move ADDRESS [-to=NODE] [options]"
	Text     string // the description, indented by two blanks
	Flags    []Flag // in the order of the help text
}

// Flag is a flag of a command.
type Flag struct {
	Name  string // without a dash
	Value string // what it takes, such as "file", or the values to choose from: "quit|log"; empty: none
	Usage string
}

// Read takes the help text of a command apart.
func Read(name, synopsis, help string) (Command, error) {
	c := Command{Name: name, Synopsis: synopsis}
	rest, ok := strings.CutPrefix(help, "Usage: consul-vip "+name)
	if !ok {
		return c, fmt.Errorf("the help text of %s does not begin with its usage", name)
	}
	line, rest, _ := strings.Cut(rest, "\n")
	text, options, _ := strings.Cut(rest, "\nOptions:\n")
	c.Usage, c.Text = name+line, strings.Trim(text, "\n")
	for _, m := range option.FindAllStringSubmatch(options, -1) {
		c.Flags = append(c.Flags, Flag{Name: m[1], Value: m[2], Usage: m[3]})
	}
	if lines := strings.Count(options, "\n  -"); lines != len(c.Flags) {
		return c, fmt.Errorf("the help text of %s has %d flags, of which %d can be read", name, lines, len(c.Flags))
	}
	return c, nil
}

// option matches a flag as the flag package prints it: a line with the name and the value, and
// one with the usage.
var option = regexp.MustCompile(`(?m)^  -([\w-]+)(?: (.+))?\n    \t(.+)$`)

// Argument is what the command takes besides flags, such as "ADDRESS" or "FILE|DIR"; empty:
// nothing.
func (c Command) Argument() string {
	return strings.TrimSuffix(argument.FindString(flagInUsage.ReplaceAllString(c.Usage, "")), "|GROUP") // no shell completes groups
}

var (
	flagInUsage = regexp.MustCompile(`-\S+`)
	argument    = regexp.MustCompile(`[A-Z]+(\|[A-Z]+)*`)
)

// Mentions reports whether the description names the other command.
func (c Command) Mentions(other string) bool {
	return regexp.MustCompile(`(consul-vip\s+|")` + other + `\b`).MatchString(c.Text)
}
