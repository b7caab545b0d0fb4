package keepalived

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestArguments runs the converted command, and compares the arguments that its program receives.
func TestArguments(t *testing.T) {
	tests := map[string]struct {
		written string
		want    []string
		shell   bool
	}{
		"quotes":       {`'b c' \"d e\" ''`, []string{"b c", "d e", ""}, false},
		"dollar":       {`pa$word ${HOME} $${HOME} %{x} %%{x}`, []string{"pa$word", "${HOME}", "$${HOME}", "%{x}", "%%{x}"}, false},
		"semicolon":    {`pa;ss`, []string{"pa;ss"}, false},
		"URL":          {`http://localhost/?a=1&b=(2)#c`, []string{"http://localhost/?a=1&b=(2)#c"}, false},
		"escapes":      {`a\tb\nc`, []string{"a", "b", "c"}, false},
		"twice":        {`a\\tb \\\\ \\x41\\101\\cA`, []string{"a\tb", `\`, "AA\x01"}, false},
		"NUL":          {`a\\0b c\0d e`, []string{"a", "c"}, false},
		"composed":     {"\u00e9", []string{"\u00e9"}, false},
		"decomposed":   {"e\u0301 $x it\\\\'s", []string{"e\u0301", "$x", "it's"}, true},
		"Latin-1":      {"Gr\xfc\xdfe%", []string{"Gr\xfc\xdfe%"}, true},
		"escaped byte": {`\xff\\n`, []string{"\xff\n"}, true},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			got := imported(t, withScript(`script "printf %s^ `+test.written+`"`), nil)
			command := load(t, got).Checks[0].Command
			out, err := exec.CommandContext(t.Context(), command[0], command[1:]...).Output()
			require.NoError(t, err)
			assert.Equal(t, strings.Join(test.want, "^")+"^", string(out))
			assert.Equal(t, test.shell, command[0] == "sh", "%q", command)
			assert.Equal(t, test.shell, len(got.Warnings) > 0, "%v", got.Warnings)
		})
	}
}

func TestProgramWithBlank(t *testing.T) {
	cfg := load(t, imported(t, withScript(`script "'/opt/a b/c'"`), nil))
	assert.Equal(t, []string{"sh", "-c", "exec '/opt/a b/c'"}, cfg.Checks[0].Command)
}
