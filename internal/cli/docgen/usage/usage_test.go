package usage_test

import (
	"flag"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/cli/docgen/usage"
)

// helpText is a help text with flags as the flag package prints them.
func helpText(first string) string {
	fs := flag.NewFlagSet("", flag.ContinueOnError)
	fs.Bool("hold", false, "let no node take it")
	fs.String("to", "h1", "`node` to move to")
	fs.Duration("timeout", 0, "maximum time to wait")
	var flags strings.Builder
	fs.SetOutput(&flags)
	fs.PrintDefaults()
	return first + "\n\n  Moves it.\n\n  See \"unpin ADDRESS\" and consul-vip\n  drain too.\n\nOptions:\n\n" + strings.TrimRight(flags.String(), "\n")
}

func TestRead(t *testing.T) {
	c, err := usage.Read("move", "Move it", helpText("Usage: consul-vip move ADDRESS [-to=NODE]"))
	require.NoError(t, err)
	require.Equal(t, usage.Command{
		Name: "move", Synopsis: "Move it", Usage: "move ADDRESS [-to=NODE]",
		Text: "  Moves it.\n\n  See \"unpin ADDRESS\" and consul-vip\n  drain too.",
		Flags: []usage.Flag{
			{Name: "hold", Usage: "let no node take it"},
			{Name: "timeout", Value: "duration", Usage: "maximum time to wait"},
			{Name: "to", Value: "node", Usage: `node to move to (default "h1")`},
		},
	}, c)
	require.True(t, c.Mentions("unpin"))
	require.True(t, c.Mentions("drain"))
	require.False(t, c.Mentions("move"))
}

func TestReadWithoutFlags(t *testing.T) {
	c, err := usage.Read("version", "Print it", "Usage: consul-vip version\n\n  Prints it.")
	require.NoError(t, err)
	require.Equal(t, usage.Command{Name: "version", Synopsis: "Print it", Usage: "version", Text: "  Prints it."}, c)
}

func TestReadFailures(t *testing.T) {
	_, err := usage.Read("move", "", "Moves it.")
	require.ErrorContains(t, err, "usage")
	_, err = usage.Read("move", "", "Usage: consul-vip move\n\n  Text.\n\nOptions:\n\n  -a\tone letter")
	require.ErrorContains(t, err, "1 flags, of which 0")
}

func TestArgument(t *testing.T) {
	for line, want := range map[string]string{
		"move ADDRESS [-to=NODE] [options]":                                "ADDRESS",
		"probe [ADDRESS ...] [-config=FILE|DIR ...] [-prefix=P] [options]": "ADDRESS",
		"validate [FILE|DIR ...]":                                          "FILE|DIR",
		"announce -ip=ADDRESS[/LENGTH] [options]":                          "",
		"status [-json] [-watch | -local] [options]":                       "",
	} {
		require.Equal(t, want, usage.Command{Usage: line}.Argument(), line)
	}
}
