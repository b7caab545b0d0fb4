// Package manual writes the manual pages: those of the program and of its commands from their
// help texts and from docs/reference/commands.md, that of the configuration from docs/reference/configuration.md.
// The program does not contain it.
package manual

import (
	"fmt"
	"slices"
	"strings"

	"github.com/consul-vip/consul-vip/internal/cli/docgen/usage"
)

// name is the name of a manual page, and its section of the manual.
type name struct {
	name    string
	section int
}

var (
	program       = name{"consul-vip", 1}
	configuration = name{"consul-vip.hcl", 5}

	// pages are the manual pages that are made from pages of docs.
	pages = map[string]name{"commands.md": program, "configuration.md": configuration}
)

func command(c string) name { return name{program.name + "-" + c, 1} }

func (n name) file() string { return fmt.Sprintf("%s.%d", n.name, n.section) }

func (n name) reference() text { return text{{bold, n.name}, {roman, fmt.Sprintf("(%d)", n.section)}} }

// Sources are the texts that the manual is made from.
type Sources struct {
	Commands      []usage.Command
	Common        []string // the names of the flags that say how to connect to Consul
	Program       string   // docs/reference/commands.md
	Configuration string   // docs/reference/configuration.md
	Examples      []string // configurations
}

// Pages returns the manual pages by the names of their files, such as "consul-vip.1".
func (s Sources) Pages() map[string]string {
	all := map[string]string{
		program.file():       s.program(),
		configuration.file(): s.configuration(),
	}
	for _, c := range s.Commands {
		all[command(c.Name).file()] = s.command(c)
	}
	return all
}

// begin begins a page. Its date and version are empty, because the page changes with the
// program and not with the day on which it was made.
func begin(n name, summary string) *roff {
	r := &roff{}
	r.WriteString(".\\\" Written by \"make docs\".\n")
	fmt.Fprintf(r, ".TH %s %d \"\" %s \"%s manual\"\n", escape(strings.ToUpper(n.name)), n.section, escape(program.name), escape(program.name))
	r.WriteString(".nh\n.ad l\n") // a name with hyphens of its own must stay as it is
	r.section("NAME", paragraph{{roman, n.name + " - " + summary}})
	return r
}

// seeAlso ends a page.
func (r *roff) seeAlso(names ...name) string {
	var list text
	for _, n := range names {
		if list != nil {
			list = append(list, span{roman, ", "})
		}
		list = append(list, n.reference()...)
	}
	r.section("SEE ALSO", paragraph(list), paragraph(inline(
		"The source tree has all documentation in `docs`, and examples in `examples`.")))
	return r.String()
}

// program is the page of the program. The commands are those that there are, with what
// docs/reference/commands.md says of them below its table.
func (s Sources) program() string {
	r := begin(program, "floating IP addresses for Consul and Nomad clusters")
	line := func(rest string) text { return append(text{{bold, program.name}, {roman, " "}}, plain(rest)...) }
	r.section("SYNOPSIS", lines{line("COMMAND [ARGUMENT ...]"), line("COMMAND --help"), line("--version")})
	sections := split(markdown(s.Program))
	intro, rest := sections[0].blocks, []block(nil)
	if i := slices.IndexFunc(intro, isTable); i >= 0 {
		intro, rest = intro[:i], intro[i+1:]
	}
	r.section("DESCRIPTION", intro...)
	var list definitions
	related := []name{configuration}
	for _, c := range s.Commands {
		list = append(list, definition{command(c.Name).reference(), lines{sentence(plain(c.Synopsis))}})
		related = append(related, command(c.Name))
	}
	r.section("COMMANDS", append([]block{list}, rest...)...)
	for _, part := range sections[1:] {
		if part.command(s.Commands) == "" {
			r.section(part.title(), part.blocks...)
		}
	}
	return r.seeAlso(related...)
}

func isTable(b block) bool { _, ok := b.(definitions); return ok }

// command is the page of a command. A section of docs/reference/commands.md that has the command in its
// title belongs to it.
func (s Sources) command(c usage.Command) string {
	r := begin(command(c.Name), strings.ToLower(c.Synopsis[:1])+c.Synopsis[1:])
	r.section("SYNOPSIS", paragraph(append(text{{bold, program.name + " " + c.Name}, {roman, " "}}, plain(strings.TrimPrefix(c.Usage, c.Name))...)))
	r.section("DESCRIPTION", description(c)...)
	r.section("OPTIONS", s.options(c)...)
	for _, part := range split(markdown(s.Program)) {
		if part.command(s.Commands) == c.Name {
			r.section(part.title(), part.blocks...)
		}
	}
	r.section("EXIT STATUS", exitStatus(c)...)
	related := []name{program, configuration}
	for _, other := range s.Commands {
		if other.Name != c.Name && (c.Mentions(other.Name) || other.Mentions(c.Name)) {
			related = append(related, command(other.Name))
		}
	}
	return r.seeAlso(related...)
}

// options lists the flags of a command. Those for Consul, which most commands have, come last.
func (s Sources) options(c usage.Command) (blocks []block) {
	var own, common definitions
	for _, f := range c.Flags {
		term := text{{bold, "-" + f.Name}}
		if f.Value != "" {
			term = append(term, span{roman, "="}, span{italic, f.Value})
		}
		d := definition{term, lines{sentence(plain(f.Usage))}}
		if slices.Contains(s.Common, f.Name) {
			common = append(common, d)
		} else {
			own = append(own, d)
		}
	}
	if own != nil {
		blocks = append(blocks, own)
	}
	if common != nil {
		blocks = append(blocks, heading{{roman, "Connection to Consul"}}, common)
	}
	return blocks
}

// configuration is the page of the configuration.
func (s Sources) configuration() string {
	r := begin(configuration, "configuration of consul-vip")
	for i, part := range split(markdown(s.Configuration)) {
		title := part.title()
		if i == 0 {
			title = "DESCRIPTION"
		}
		r.section(title, part.blocks...)
	}
	var examples []block
	for _, e := range s.Examples {
		examples = append(examples, example(e)...)
	}
	r.section("EXAMPLES", examples...)
	return r.seeAlso(program, command("agent"), command("validate"))
}
