package job

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/consul-vip/consul-vip/internal/system/nomad"
)

// Options are what a job needs besides the configuration. The methods parse the values of flags.
type Options struct {
	Binary      string
	Image       string            // if set, the job uses Docker and ignores Binary
	Version     string            // of the program that prints the job
	Env         map[string]string // the agent's environment
	CPU         int               // in MHz; 0 selects the default
	Memory      int               // in MB; 0 selects the default
	MaxParallel int               // the clients that are updated at a time

	nomad       nomad.Version
	nodePool    string
	constraints []Constraint
}

var variableSyntax = regexp.MustCompile(`^[A-Za-z_]\w*=`)

// AddVariable takes NAME=VALUE. Env must not be nil.
func (o *Options) AddVariable(text string) error {
	name, value, _ := strings.Cut(text, "=")
	switch {
	case !variableSyntax.MatchString(text):
		return errors.New("write NAME=VALUE, with letters, digits and underscores in the name")
	case !utf8.ValidString(value):
		return errors.New("the value is not UTF-8")
	case name == "CONSUL_VIP_HTTP_ADDRESS":
		return errors.New("the job's readiness check needs the port that Nomad chooses; for a second listener, add an http block to a file")
	case onClient[name] != "", name == "ASK_NOMAD_KILL_SIGNAL", name == "RESTART_KILL_SIGNAL":
		return fmt.Errorf("%s is reserved for the job itself", name)
	}
	o.Env[name] = value
	return nil
}
