package cli

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestOverview(t *testing.T) {
	text := overview()
	assert.Regexp(t, `(?s)^consul-vip [^\n]+\.\n\n    echo .*\nSet up:\n.*\nLook:\n.*\nOperate:\n.*\nOther:\n`, text)
	for name := range commands {
		assert.Equal(t, 1, strings.Count(text, "\n    "+name+" "), "lines for %s", name)
	}
	assert.NotRegexp(t, `.{81}`, text, "a line that a terminal would break")
}

func TestHelpListsConsulsFlagsApart(t *testing.T) {
	flagsIn := func(text string) (names []string) {
		for _, match := range regexp.MustCompile(`(?m)^  -([\w-]+)`).FindAllStringSubmatch(text, -1) {
			names = append(names, match[1])
		}
		return names
	}
	for name, want := range map[string]struct{ own, connection []string }{
		"move":    {[]string{"json", "pin", "prefix", "timeout", "to"}, consulFlags()},
		"agent":   {[]string{"config"}, consulFlags()},
		"import":  {own: []string{"config-id", "strict"}},
		"version": {},
	} {
		own, connection, _ := strings.Cut(commands[name].help(), "\nConnection to Consul:\n")
		assert.Equal(t, want.own, flagsIn(own), name)
		assert.Equal(t, want.connection, flagsIn(connection), name)
	}
}
