package config

import (
	"fmt"
	"regexp"
)

// accountName matches the name or the number of a user or a group.
const accountName = `[^\pC\pZ:]+`

var userSyntax = regexp.MustCompile(`^` + accountName + `(?::` + accountName + `)?$`)

// user accepts USER or USER:GROUP. Only the host that runs the program knows whether they exist.
func user(s string) (string, string) {
	if !userSyntax.MatchString(s) {
		return "", fmt.Sprintf(`%q is not a user. Write "USER" or "USER:GROUP", by name or number.`, s)
	}
	return s, ""
}

// A UserBlock is a check or a hook with the key user.
type UserBlock struct {
	Block string // such as `check "web"`
	User  string
}

// Users returns the required checks and the hooks that set a user.
func (c *Config) Users() (blocks []UserBlock) {
	add := func(kind, name, user string) {
		if user != "" {
			blocks = append(blocks, UserBlock{fmt.Sprintf("%s %q", kind, name), user})
		}
	}
	for _, check := range c.Required() {
		add("check", check.Name, check.User)
	}
	for _, h := range c.Hooks {
		add("hook", h.Name, h.User)
	}
	return blocks
}
