package config

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func withUser(value string) []byte {
	return fmt.Appendf(nil, `vip "10.77.0.100" { require = ["a"] }
check "a" {
  command = ["true"]
  user = %[1]s
}
check "unused" {
  command = ["true"]
  user = %[1]s
}
hook "b" {
  on = ["acquired"]
  command = ["true"]
  user = %[1]s
}`, value)
}

func TestUsers(t *testing.T) {
	for value, want := range map[string]string{
		`"web"`: "web", `"Web:adm"`: "Web:adm", `1000`: "1000", `"1000:100"`: "1000:100", `" web "`: "web", `"first.last@example.com"`: "first.last@example.com",
	} {
		cfg, err := LoadText("test.hcl", withUser(value))
		require.NoError(t, err, value)
		assert.Equal(t, []UserBlock{{`check "a"`, want}, {`hook "b"`, want}}, cfg.Users(), value)
	}
	cfg, err := LoadText("test.hcl", withUser("null"))
	require.NoError(t, err)
	assert.Empty(t, cfg.Users())
}

// An empty value, as from a template, must not leave the program to root.
func TestInvalidUsers(t *testing.T) {
	for _, value := range []string{`""`, `" "`, `"web adm"`, `"web:"`, `":adm"`, `"web:adm:docker"`, `"web\nroot"`} {
		_, err := LoadText("test.hcl", withUser(value))
		assert.ErrorContains(t, err, `Write "USER" or "USER:GROUP"`, value)
	}
}
