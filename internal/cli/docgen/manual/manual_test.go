package manual

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/cli/docgen/usage"
)

const page = `# Commands

It keeps addresses. See
[configuration.md](configuration.md#top), [examples/full.hcl](../../examples/full.hcl) and [all
hooks](hooks.md).

| command | effect |
| --- | --- |
| ` + "`consul-vip move`" + ` | moves |

## Top level

| key | default | values | meaning |
| --- | --- | --- | --- |
| ` + "`on_loss`" + ` | | ` + "`exit` \\|" + ` none | reaction |

## States in ` + "`move`" + `

- **One:** it is
  on the wire.
- .two

` + "```\nconsul-vip 'x' \\\n\n.y\n```\n"

func TestMarkdown(t *testing.T) {
	r := &roff{}
	for _, s := range split(markdown(page)) {
		r.section(s.title(), s.blocks...)
	}
	require.Equal(t, `.SH COMMANDS
It keeps addresses.
See \fBconsul\-vip.hcl\fR(5), \fIexamples/full.hcl\fR and all hooks.
.TP 17n
\fBconsul\-vip move\fR
Moves.
.SH TOP LEVEL
.TP
\fBon_loss\fR
Reaction.
.br
Values: \fBexit\fR | none.
.SH STATES IN move
.IP \(bu 2
\fBOne:\fR it is on the wire.
.IP \(bu 2
\&.two
.PP
.in +4n
.EX
consul\-vip \(aqx\(aq \e

\&.y
.EE
.in
.nh
`, r.String())
}

func TestLinkToAnotherSiteKeepsItsURL(t *testing.T) {
	for source, want := range map[string]string{
		"[noodle](https://github.com/passcod/noodle)": "noodle (https://github.com/passcod/noodle)",
		"[the RFC](https://example.com/5227#top)":     "the RFC (https://example.com/5227#top)",
	} {
		require.Equal(t, want, inline(source).String())
	}
}

func TestCommandPage(t *testing.T) {
	s := Sources{Program: page, Common: []string{"token"}, Commands: []usage.Command{{
		Name: "move", Synopsis: "Move it", Usage: "move ADDRESS [-to=NODE]",
		Text: `  Moves an ADDRESS, or with -to=h1
  another one:

    consul kv put x

    two owners    several
    one           good

  Exit codes: 0 moved, 1 not moved, or failure, 2 usage. It stays.`,
		Flags: []usage.Flag{{Name: "to", Value: "node", Usage: "node to move to"}, {Name: "token", Value: "token", Usage: "ACL token"}},
	}, {Name: "unpin", Synopsis: "Unpin it", Usage: "unpin", Text: `  See "move".`}}}
	all := s.Pages()["consul-vip-move.1"]
	before, after, _ := strings.Cut(all, ".SH STATES IN move\n")
	require.Equal(t, `.\" Written by "make docs".
.TH CONSUL\-VIP\-MOVE 1 "" consul\-vip "consul\-vip manual"
.nh
.ad l
.SH NAME
consul\-vip\-move \- move it
.SH SYNOPSIS
\fBconsul\-vip move\fR \fIADDRESS\fR [\fB\-to\fR=\fINODE\fR]
.SH DESCRIPTION
Moves an \fIADDRESS\fR, or with \fB\-to=h1\fR another one:
.PP
.in +4n
.EX
consul kv put x
.EE
.in
.nh
.TP 12n
two owners
Several.
.PD 0
.TP 12n
one
Good.
.PD
.SH OPTIONS
.TP 10n
\fB\-to\fR=\fInode\fR
Node to move to.
.SS Connection to Consul
.TP 14n
\fB\-token\fR=\fItoken\fR
ACL token.
`, before)
	require.Contains(t, after, `.SH EXIT STATUS
.TP 3n
\fB0\fR
Moved.
.PD 0
.TP 3n
\fB1\fR
Not moved, or failure.
.TP 3n
\fB2\fR
Usage.
.PD
.PP
It stays.
.SH SEE ALSO
\fBconsul\-vip\fR(1), \fBconsul\-vip.hcl\fR(5), \fBconsul\-vip\-unpin\fR(1)
`)
}

func TestExample(t *testing.T) {
	require.Equal(t, []block{
		paragraph{{roman, "One address. It floats."}}, paragraph{{roman, "All is well."}},
		code("vip \"10.0.0.1\" {\n  priority = 1\n}"),
	}, example("# One address. It\n# floats.\n#\n# All is well.\n\nvip \"10.0.0.1\" {\n  # Low.\n  priority = 1 # First.\n}\n"))
}
