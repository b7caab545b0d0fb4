package config

import (
	"os"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
)

// envSource is where the function env finds its variables.
type envSource struct {
	get    func(name string) string
	advice string // for a variable that is missing
}

var ofThisProcess = envSource{os.Getenv, "set it"}

// newScope returns the scope of all expressions: one function, no variables. It calls
// onRead with the name of each environment variable that an expression reads.
func newScope(from envSource, onRead func(name string)) *hcl.EvalContext {
	env := function.New(&function.Spec{
		Params:   []function.Parameter{{Name: "name", Type: cty.String}},
		VarParam: &function.Parameter{Name: "default", Type: cty.String},
		Type:     function.StaticReturnType(cty.String),
		Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
			onRead(args[0].AsString())
			return from.env(args)
		},
	})
	return &hcl.EvalContext{Functions: map[string]function.Function{"env": env}}
}

// env is a function of the language. env("NAME") returns an environment variable;
// env("NAME", "default") returns the default if the variable is missing. An empty
// variable counts as missing, because supervisors and job files set a variable to ""
// when they have no value for it.
func (s envSource) env(args []cty.Value) (cty.Value, error) {
	name := args[0].AsString()
	if len(args) > 2 {
		return cty.NilVal, function.NewArgErrorf(2, "env takes a name and at most one default")
	}
	if value := s.get(name); value != "" {
		return cty.StringVal(value), nil
	}
	if len(args) == 1 {
		return cty.NilVal, function.NewArgErrorf(0, "the environment variable %s is not set; %s, or pass a default as the second argument", name, s.advice)
	}
	return args[1], nil
}
