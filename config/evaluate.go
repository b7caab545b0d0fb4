package config

import (
	"fmt"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"

	"github.com/consul-vip/consul-vip/internal/lib/setting"
)

// longestNumber limits a string that stands for a number. Parsing it takes quadratic time.
const longestNumber = 400

// value reads an attribute as a T and checks it with parse. It returns def if the
// attribute is left out or null. It also returns def after reporting a problem.
func (c *checker) value[T, V any](a *hcl.Attribute, def V, parse func(T) (V, string)) V {
	if a == nil {
		return def
	}
	if word, ok := a.Expr.(*hclsyntax.ScopeTraversalExpr); ok {
		c.report("Invalid "+a.Name, a.Expr.Range(), bareWord[T](word))
		return def
	}
	v, diags := a.Expr.Value(nil) // package bounded has evaluated it
	if diags.HasErrors() {
		c.diags = append(c.diags, diags...)
		return def
	}
	if v.IsNull() || !c.complete && !v.IsWhollyKnown() { // what is not known could not be parsed
		return def
	}
	parsed, diags := parseValue(a, v, parse)
	if diags == nil {
		if v.Type() == cty.String {
			c.literalVariable(a, v.AsString())
		}
		return parsed
	}
	if v.Type() == cty.String && v.IsKnown() && !c.readsVariable(a) {
		for _, text := range spellings(v.AsString()) {
			if parsed, diags := parseValue(a, cty.StringVal(text), parse); diags == nil {
				return parsed
			}
		}
	}
	c.diags = append(c.diags, diags...)
	return def
}

// once is value for a key that a group passes on to all its addresses. They share the result, so the
// work does not grow with the addresses times the size of the value.
func (c *checker) once[T, V any](a *hcl.Attribute, def V, parse func(T) (V, string)) V {
	v, done := c.shared[a].(V)
	if !done {
		v = c.value(a, def, parse)
		if a != nil {
			c.shared[a] = v
		}
	}
	return v
}

// spellings returns what an invalid text may stand for. They are tried only after the text itself,
// so a valid value never changes. A path keeps its letter case.
func spellings(text string) []string {
	text = setting.Trim(text)
	if text == "" {
		return nil
	}
	if strings.Contains(text, "/") {
		return []string{text}
	}
	return []string{text, strings.ToLower(text)}
}

// parseValue converts the value of an attribute to a T, and parses that.
func parseValue[T, V any](a *hcl.Attribute, v cty.Value, parse func(T) (V, string)) (parsed V, diags hcl.Diagnostics) {
	invalid := func(complaint string) hcl.Diagnostics {
		return hcl.Diagnostics{{Severity: hcl.DiagError, Summary: "Invalid " + a.Name, Detail: complaint, Subject: a.Expr.Range().Ptr()}}
	}
	var given T
	isText := v.Type() == cty.String && v.IsKnown()
	if _, number := any(given).(float64); number && isText && len(v.AsString()) > longestNumber {
		return parsed, invalid(fmt.Sprintf("The value exceeds the limit of %d digits for a number.", longestNumber))
	}
	diags = gohcl.DecodeExpression(hcl.StaticExpr(asStrings(v), a.Expr.StartRange()), nil, &given)
	if diags.HasErrors() {
		if advice := adviceFor[T](); isText && advice != "" {
			diags[0].Detail += fmt.Sprintf(", but the value is %q. %s", v.AsString(), advice)
		}
		return parsed, diags
	}
	parsed, complaint := parse(given)
	if complaint != "" {
		return parsed, invalid(complaint)
	}
	return parsed, nil
}

// asStrings converts a tuple to a list of strings and an object to a map of strings, if it can.
// The library takes quadratic time for that.
func asStrings(v cty.Value) cty.Value {
	tuple := v.Type().IsTupleType()
	if !tuple && !v.Type().IsObjectType() || !v.IsKnown() || v.LengthInt() == 0 {
		return v
	}
	var list []cty.Value
	byName := map[string]cty.Value{}
	for key, element := range v.Elements() {
		text, err := convert.Convert(element, cty.String)
		switch {
		case err != nil:
			return v
		case tuple:
			list = append(list, text)
		default:
			byName[key.AsString()] = text
		}
	}
	if tuple {
		return cty.ListVal(list)
	}
	return cty.MapVal(byName)
}

// isSet reports whether an attribute is there and not null.
func isSet(a *hcl.Attribute) bool {
	if a == nil {
		return false
	}
	if _, literal := a.Expr.(*hclsyntax.TemplateExpr); literal { // its Value would copy the text
		return true
	}
	v, diags := a.Expr.Value(nil)
	return diags.HasErrors() || !v.IsNull()
}

// adviceFor says what to write for a T that is no string.
func adviceFor[T any]() string {
	switch any(*new(T)).(type) {
	case bool:
		return "Use true or false."
	case float64:
		return "Use a number."
	case []string:
		return `Use a list of strings, such as ["a", "b"].`
	}
	return ""
}

// bareWord explains a bare word, which HCL reads as a variable, where a T should be.
func bareWord[T any](word *hclsyntax.ScopeTraversalExpr) string {
	switch advice := adviceFor[T](); {
	case advice != "":
		return advice
	case len(word.Traversal) == 1:
		return fmt.Sprintf("A string needs quotes. Did you mean %q?", word.Traversal.RootName())
	}
	return "A string needs quotes."
}
