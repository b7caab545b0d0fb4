package config

import (
	"fmt"

	"github.com/hashicorp/hcl/v2"
)

// Warning describes a setting that is valid, but needless or unwise.
type Warning struct {
	// Position is file:line:column, the name of a file, or the name of an environment variable.
	Position string
	// Summary names the problem in a few words. Detail explains it and its remedy, in
	// complete sentences.
	Summary, Detail string
}

// String returns the warning as one line.
func (w Warning) String() string {
	return fmt.Sprintf("%s: Warning: %s. %s", w.Position, w.Summary, w.Detail)
}

// warnings converts diagnostics that all are warnings with a position.
func warnings(diags hcl.Diagnostics) (list []Warning) {
	for _, diag := range diags {
		list = append(list, Warning{position(*diag.Subject), diag.Summary, diag.Detail})
	}
	return list
}

// warn adds a warning.
func (c *checker) warn(summary string, at hcl.Range, detail string) {
	c.diags = append(c.diags, &hcl.Diagnostic{Severity: hcl.DiagWarning, Summary: summary, Detail: detail, Subject: &at})
}

// needless warns of keys that have no effect. It skips variables: they are defaults for all
// blocks, and need not apply to each.
func (c *checker) needless(why string, attributes ...*hcl.Attribute) {
	for _, a := range attributes {
		if isSet(a) && !isVariable(a.NameRange) {
			c.warn("Needless "+a.Name, a.NameRange, why+" Remove the key.")
		}
	}
}
