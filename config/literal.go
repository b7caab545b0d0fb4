package config

import (
	"fmt"
	"path"
	"regexp"
	"strings"

	"github.com/hashicorp/hcl/v2"
)

// The agent takes each value literally. These patterns match values whose author expected more. They get only a warning,
// because earlier releases load them.
var (
	// statusPattern matches what other programs accept for a status, such as 2xx, 200-299, "200,301" and "200 OK".
	statusPattern = regexp.MustCompile(`(?i)^(?:status|[\s^(])*[1-5](?:[\dx?*]{2}|\.\.|\.?\*)(?:(?:[\s,|-]+|\.\.| or )[1-5][\dx]{2})*(?: OK)?[\s)$]*$`)
	// shellVariable matches a variable that is a whole value, or one in capitals within a value. URLs have others: ?$top=1.
	shellVariable = regexp.MustCompile(`^\$[A-Za-z_]\w*$|\B\$[A-Z][A-Z\d_]+\b|\$\{[A-Za-z_][\w.-]*\}`)
	// shellSyntax matches an argument that is an operator, a redirection, a variable or a substitution.
	shellSyntax = regexp.MustCompile(`^(?:\|\|?|&&?|;|<|[12&]?>>?(?:&\d| ?/\S+)?|\$[A-Za-z_]\w*|\$\{\w+\}|\$\(.+\))$`)
	// readsSyntax matches the programs that have their own use for such arguments.
	readsSyntax = regexp.MustCompile(`^(?:[gm]?awk|expr|find)$`)
	// startsShell matches the programs that give the command line after a commandOption to a shell.
	startsShell   = regexp.MustCompile(`^(?:(?:a|ba|da|fi|k|z)?sh|su|runuser|flock)$`)
	commandOption = regexp.MustCompile(`^-[A-Za-z]*c[A-Za-z]*$|^--command`)
	hookVariable  = regexp.MustCompile(`\$\{?CONSUL_VIP_HOOK_`)
)

// literalStatus warns of a value of expect that is searched for in the body, but looks like a status.
func (c *checker) literalStatus(a *hcl.Attribute, text string) {
	if statusPattern.MatchString(text) {
		c.warn("Not a status", a.Expr.Range(), fmt.Sprintf("The check fails unless the response body contains the text %q. "+
			"Remove the key to accept any status from 200 to 299, or write one number, such as 204.", text))
	}
}

// literalVariable warns of a value with a shell's variable. It does not quote the value, which may be a secret.
func (c *checker) literalVariable(a *hcl.Attribute, text string) {
	if strings.Contains(text, "$") && shellVariable.MatchString(text) {
		c.warn("Variable in "+a.Name, a.Expr.Range(), `The agent does not replace $NAME. Write the value itself, or "${env("NAME")}" in a file.`)
	}
}

// command checks the command of a check or hook, and warns of the first argument that needs a shell.
func (c *checker) command(a *hcl.Attribute) []string {
	args := c.value(a, nil, command)
	if element := literalSyntax(args); element > 0 {
		c.warn("Shell syntax in command", a.Expr.Range(), fmt.Sprintf("No shell reads element %d of the list, so it is "+
			`plain text. To use operators such as | or variables such as $NAME, write ["sh", "-c", "..."], `+
			"with the whole command line in the third element.", element))
	}
	return args
}

// literalSyntax returns the first element of a command that needs a shell and gets none, counted from 1, or 0. A shell
// replaces variables in the command line after its -c, but not in the arguments that follow that line or a script.
func literalSyntax(args []string) int {
	var reads, shell, commandLine bool
	for i, arg := range args {
		switch {
		case commandLine:
			commandLine = strings.HasPrefix(arg, "-") // more options may come first
		case shell && commandOption.MatchString(arg):
			commandLine = true
		case hookVariable.MatchString(arg), !reads && shellSyntax.MatchString(arg):
			return i + 1
		case path.Base(arg) == "ssh": // the other host's shell reads all the rest
			return 0
		}
		shell = shell || startsShell.MatchString(path.Base(arg))
		reads = reads || readsSyntax.MatchString(path.Base(arg))
	}
	return 0
}
