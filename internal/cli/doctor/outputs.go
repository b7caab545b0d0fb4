package doctor

import (
	"fmt"
	"strings"

	"github.com/consul-vip/consul-vip/internal/lib/printable"
	"github.com/consul-vip/consul-vip/internal/system/command"
)

// The agent publishes no output of a program or of a check in Consul. Apart from its log, only these findings have one.

// outputOf returns the output of a check that does not pass, as the end of a finding.
func (f *Facts) outputOf(check string) string {
	for _, r := range f.Results {
		if r.Name == check {
			return quoted(r.Output)
		}
	}
	if f.Agent != nil { // without a configuration there are no Results
		for _, c := range f.Agent.Checks {
			if c.Name == check {
				return quoted(c.Output)
			}
		}
	}
	return ""
}

func quoted(output string) string {
	if output == "" {
		return ""
	}
	return "; its output: " + printable.Line(output)
}

// warned describes a check whose service has a warning in Consul.
func (f *Facts) warned(check, reason string) Finding {
	return Finding{
		Status: Warning, Found: fmt.Sprintf("check %q has a warning: %s%s", check, reason, f.outputOf(check)),
		Cost: "hosts on which the service passes go first",
		Fix:  "repair the service; if a script means that it is dead, let the script exit with 2",
	}
}

// failingHooks finds the addresses with bind = false whose acquired hooks fail with an output.
func failingHooks(f *Facts) (findings []Finding) {
	if f.Agent == nil {
		return nil
	}
	for i := range f.Agent.Addresses {
		if a := &f.Agent.Addresses[i]; a.HookOutput != "" {
			findings = append(findings, Finding{
				Status: Problem, Found: a.VIP + ": " + strings.Replace(a.Failing, command.Hint(a.HookOutput), "", 1) + quoted(a.HookOutput),
				Cost: "clients may not reach the address", Fix: "remove the cause; the agent runs the hook again by itself",
			})
		}
	}
	return findings
}
