package command

import "errors"

// Failure is an error with the output that explains it. A script that fails may print a password or the agent's token, as with
// "set -x". So the error's text, which goes to Consul and to the listener, leaves the output out. Only the log and the agent's socket may have it.
type Failure struct {
	Err    error
	Output string
}

func (f *Failure) Error() string { return f.Err.Error() }
func (f *Failure) Unwrap() error { return f.Err }

// Failure returns why the program failed as a [*Failure], or nil if it succeeded.
func (r Result) Failure() error {
	if r.Err == nil {
		return nil
	}
	return &Failure{r.Err, r.Output}
}

// OutputOf returns the output of the first [Failure] in err, or "".
func OutputOf(err error) string {
	if f, ok := errors.AsType[*Failure](err); ok {
		return f.Output
	}
	return ""
}

// Hint is what a published reason ends with instead of an output. It is empty if the output is.
func Hint(output string) string {
	if output == "" {
		return ""
	}
	return " (the agent's log has the output)"
}
