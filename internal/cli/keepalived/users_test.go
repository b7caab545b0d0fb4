package keepalived

import (
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
)

func TestScriptsGetOneNoteAndNoWarning(t *testing.T) {
	for _, src := range []string{
		withScript(`script "systemctl is-active nginx"`), withScript(`script "pidof nginx"`), withScript(`script "test ! -e /tmp/a"`),
		inInstance("notify_master /root/promote.sh"),
	} {
		got := imported(t, src, nil)
		assert.Empty(t, got.Warnings, src)
		assert.Regexp(t, `(?s)only root write.*enable_script_security.*\n  install .*/without-sandbox.conf && `, got.Note, src)
	}
	assert.Empty(t, imported(t, inInstance(""), nil).Note)
	assert.Empty(t, imported(t, withScript(`script "</dev/tcp/localhost/80"`), nil).Note, "it becomes a tcp check")
}

func TestScriptUsers(t *testing.T) {
	const script = "script /a\n"
	global := func(line string) string { return "global_defs {\n" + line + "\n}\n" + withScript(script) }
	for name, tt := range map[string]struct {
		src, account    string
		warning, inNote string // the options of runuser
	}{
		"user":                    {src: withScript(script + "user db"), warning: `"-u", "db"`},
		"user and group":          {src: withScript(script + "user db adm"), warning: `"-u", "db", "-g", "adm"`},
		"script_user":             {src: global("script_user db"), warning: `"-u", "db"`},
		"script_user alone":       {src: global("script_user"), warning: `"-u", "keepalived_script"`},
		"after a notify script":   {src: inInstance("notify_master /a db adm"), warning: `"-u", "USER"`},
		"the default account":     {src: withScript(script), account: defaultUser, inNote: `"-u", "keepalived_script"`},
		"a similar account":       {src: withScript(script), account: "my_" + defaultUser},
		"root before the account": {src: global("script_user root"), account: defaultUser},
		"root":                    {src: withScript(script + "user root root")},
	} {
		got := imported(t, tt.src, fstest.MapFS{"etc/passwd": {Data: []byte("root:x:0:0::/root:/bin/sh\n" + tt.account + ":x:9:9::/:/bin/false\n"), Mode: 0o644}})
		options := func(text string) string {
			_, after, _ := strings.Cut(text, `"runuser", `)
			options, _, _ := strings.Cut(after, `, "--"`)
			return options
		}
		assert.Equal(t, tt.inNote, options(got.Note), name)
		if tt.warning == "" {
			assert.Empty(t, got.Warnings, name)
		} else if assert.Len(t, got.Warnings, 1, name) {
			assert.Equal(t, tt.warning, options(got.Warnings[0].Text), name)
		}
	}
}
