package bounded

import (
	"regexp"
	"strconv"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// The prices of evaluation, in steps.
const (
	// freeSteps is what each node of an expression may use, so that any number of plain
	// expressions stays within the limit.
	freeSteps    = 20
	errorSteps   = 5
	numberSteps  = 8 // it may become a string
	bytesPerStep = 32
)

// meter evaluates expressions, and counts the steps. The library has no hook for that, so the
// meter wraps each operand. An operand costs as many steps as its value is large: a loop can
// double a value in one operation.
type meter struct {
	scope    *hcl.EvalContext
	steps    int
	exceeded string // the limit; from then on each operand is unknown, and loops end at once
}

// evaluated is an expression with its result.
type evaluated struct {
	hclsyntax.Expression
	value cty.Value
	diags hcl.Diagnostics
}

func (e *evaluated) Value(*hcl.EvalContext) (cty.Value, hcl.Diagnostics) { return e.value, e.diags }

// evaluate returns an expression that does no more work. A bare word stays what it is.
func (m *meter) evaluate(expr hclsyntax.Expression) hclsyntax.Expression {
	switch e := expr.(type) {
	case nil, *hclsyntax.LiteralValueExpr, *hclsyntax.ScopeTraversalExpr:
		return expr
	case *hclsyntax.TemplateExpr:
		if e.IsStringLiteral() {
			return expr
		}
	}
	var nodes []hclsyntax.Node
	_ = hclsyntax.VisitAll(expr, func(n hclsyntax.Node) hcl.Diagnostics {
		nodes = append(nodes, n)
		return nil
	})
	for _, n := range nodes {
		m.wrapOperands(n)
	}
	before := m.steps
	m.steps -= freeSteps * len(nodes)
	value, diags := (&operand{expr, m, nil}).Value(m.scope)
	m.steps = max(m.steps, before)
	return &evaluated{expr, value, diags[:len(diags):len(diags)]}
}

func (m *meter) wrapOperands(node hclsyntax.Node) {
	wrap := func(surcharge func(cty.Value, int) int, operands ...*hclsyntax.Expression) {
		for _, e := range operands {
			if *e != nil {
				*e = &operand{*e, m, surcharge}
			}
		}
	}
	wrapAll := func(list []hclsyntax.Expression) {
		for i := range list {
			wrap(nil, &list[i])
		}
	}
	switch n := node.(type) {
	case *hclsyntax.BinaryOpExpr:
		if n.Op == hclsyntax.OpEqual || n.Op == hclsyntax.OpNotEqual {
			wrap(nil, &n.LHS, &n.RHS)
		} else {
			wrap(asNumber, &n.LHS, &n.RHS)
		}
	case *hclsyntax.UnaryOpExpr:
		wrap(asNumber, &n.Val)
	case *hclsyntax.IndexExpr:
		wrap(nil, &n.Collection)
		wrap(asNumber, &n.Key)
	case *hclsyntax.ConditionalExpr:
		wrap(nil, &n.Condition)
		wrap(asBranch, &n.TrueResult, &n.FalseResult)
	case *hclsyntax.ForExpr:
		wrap(nil, &n.CollExpr, &n.KeyExpr, &n.ValExpr, &n.CondExpr)
	case *hclsyntax.SplatExpr:
		wrap(nil, &n.Source, &n.Each)
	case *hclsyntax.RelativeTraversalExpr:
		wrap(nil, &n.Source)
	case *hclsyntax.ParenthesesExpr:
		wrap(nil, &n.Expression)
	case *hclsyntax.TemplateWrapExpr:
		wrap(nil, &n.Wrapped)
	case *hclsyntax.ObjectConsExpr:
		for i := range n.Items {
			wrap(nil, &n.Items[i].KeyExpr, &n.Items[i].ValueExpr)
		}
	case *hclsyntax.TemplateExpr:
		wrapAll(n.Parts)
	case *hclsyntax.TupleConsExpr:
		wrapAll(n.Exprs)
	case *hclsyntax.FunctionCallExpr:
		wrapAll(n.Args)
	}
}

// operand is an expression that pays for its value.
type operand struct {
	hclsyntax.Expression
	meter *meter
	// surcharge, unless it is nil, prices what the operator does with a value of that many steps.
	surcharge func(v cty.Value, steps int) int
}

func (o *operand) Value(scope *hcl.EvalContext) (cty.Value, hcl.Diagnostics) {
	m := o.meter
	if !m.charge(1 + traversalSteps(o.Expression)) {
		return cty.DynamicVal, nil
	}
	value, diags := o.Expression.Value(scope)
	before := m.steps
	m.chargeValue(value)
	if o.surcharge != nil {
		m.charge(o.surcharge(value, m.steps-before))
	}
	if !m.charge(errorSteps * len(diags)) {
		return cty.DynamicVal, nil
	}
	return value, diags
}

// charge reports whether the evaluation may go on.
func (m *meter) charge(steps int) bool {
	if m.exceeded == "" {
		m.steps += steps
		if m.steps > maxSteps {
			m.exceeded = tooMuchWork
		}
	}
	return m.exceeded == ""
}

func (m *meter) chargeValue(v cty.Value) {
	switch t := v.Type(); {
	case !v.IsKnown() || v.IsNull() || t.IsCollectionType() && v.LengthInt() == 0:
		m.chargeType(t)
	case t == cty.String:
		m.charge(1 + len(v.AsString())/bytesPerStep)
	case t == cty.Number:
		bits := v.AsBigFloat().MantExp(nil)
		digits := max(bits, -bits) / 10 * 3
		if m.charge(numberSteps) && digits > maxDigits {
			m.exceeded = numberTooLong
		}
		m.charge(digits)
	case m.charge(1) && v.CanIterateElements():
		v.ForEachElement(func(key, element cty.Value) (stop bool) {
			if key.Type() == cty.String {
				m.chargeValue(key)
			}
			m.chargeValue(element)
			return m.exceeded != ""
		})
	}
}

// chargeType charges for a type without a value. It can double as well.
func (m *meter) chargeType(t cty.Type) {
	switch {
	case !m.charge(1):
	case t.IsCollectionType():
		m.chargeType(t.ElementType())
	case t.IsTupleType():
		for _, element := range t.TupleElementTypes() {
			m.chargeType(element)
		}
	case t.IsObjectType():
		for _, element := range t.AttributeTypes() {
			m.chargeType(element)
		}
	}
}

// asBranch prices a result of a conditional: the library compares the types of all elements in pairs.
func asBranch(v cty.Value, steps int) int {
	if v.Type().IsPrimitiveType() {
		return 0
	}
	n := min(steps, 10_000) // far beyond the limit, without an overflow
	return n * n / 50
}

var decimal = regexp.MustCompile(`^[+-]?[0-9.]+(?:[eEpP][+-]?([0-9]+))?$`)

// asNumber prices a string that becomes a number, of which the library may compute every digit.
func asNumber(v cty.Value, _ int) int {
	if v.Type() != cty.String || !v.IsKnown() || v.IsNull() {
		return 0
	}
	match := decimal.FindStringSubmatch(v.AsString())
	if match == nil {
		return 0
	}
	exponent, _ := strconv.ParseInt(match[1], 10, 32) // the greatest, on overflow
	return int(exponent/1000) + 10*len(match[0])
}

// traversalSteps prices the constant indexes of an expression such as x.a["1"], which are no operands.
func traversalSteps(expr hclsyntax.Expression) (steps int) {
	var traversal hcl.Traversal
	switch e := expr.(type) {
	case *hclsyntax.ScopeTraversalExpr:
		traversal = e.Traversal
	case *hclsyntax.RelativeTraversalExpr:
		traversal = e.Traversal
	}
	for _, step := range traversal {
		if index, ok := step.(hcl.TraverseIndex); ok {
			steps = min(steps+asNumber(index.Key, 0), 2*maxSteps)
		}
	}
	return steps + len(traversal)
}
