package config

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestOutline(t *testing.T) {
	for name, tt := range map[string]struct{ text, blocks, keys string }{
		"native": {
			"log_level = env(\"LEVEL\")\nconsul {}\nhook \"h\" {}\ngroup \"g\" {\nvip \"10.0.0.2\" {}\n}\nvip \"10.0.0.1\" {}",
			"consul; hook h; group g; vip 10.0.0.1", "log_level",
		},
		"JSON":          {`{"log_json": true, "check": {"web": {}}, "vip": {"10.0.0.1": {}}}`, "check web; vip 10.0.0.1", "log_json"},
		"CRLF":          {"hook \"h\" {\r\n}\r\n", "hook h", ""},
		"a comment":     {"# nothing\n", "", ""},
		"deep brackets": {"a = " + strings.Repeat("[", 1e6), "", ""},
	} {
		blocks, keys := Outline(tt.text)
		assert.Equal(t, tt.blocks, strings.Join(blocks, "; "), name)
		assert.Equal(t, tt.keys, strings.Join(keys, "; "), name)
	}
}
