package bounded

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	hcljson "github.com/hashicorp/hcl/v2/json"
	"github.com/zclconf/go-cty/cty"
)

func (r *Reader) parseJSON(src source) (*hcl.File, []hcl.Body, hcl.Diagnostics) {
	// Package json finds a mistake without using memory, and HCL explains it better.
	if bad, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(src.text, &struct{}{})); ok {
		const wordLength = 20 // to show the token in which the mistake lies
		_, diags := hcljson.Parse(src.text[:min(len(src.text), int(bad.Offset)+wordLength)], src.name)
		if len(diags) == 0 {
			diags = problem("Invalid JSON", bad.Error()+".", rangeAt(src.name, src.text, int(bad.Offset)-1))
		}
		return &hcl.File{}, nil, diags[:1]
	}
	file, diags := hcljson.Parse(src.text, src.name)
	t := translator{reader: r, text: src.text, diags: diags, schemas: map[reflect.Type]schema{}}
	body := t.body(file.Body, "", r.language)
	if !r.exceeded {
		t.diags = append(t.diags, r.evaluate(body)...)
	}
	return file, []hcl.Body{body}, t.diags
}

// translator translates JSON to the native syntax. Only the language tells a block from an
// attribute there.
type translator struct {
	reader  *Reader
	text    []byte
	schemas map[reflect.Type]schema
	diags   hcl.Diagnostics
}

// schema describes a kind of block.
type schema struct {
	*hcl.BodySchema
	blocks map[string]reflect.Type
}

func (t *translator) schema(language reflect.Type) schema {
	s, known := t.schemas[language]
	if known {
		return s
	}
	s.BodySchema, _ = gohcl.ImpliedBodySchema(reflect.New(language).Interface())
	s.blocks = map[string]reflect.Type{}
	for f := range language.Fields() {
		if name, ok := strings.CutSuffix(f.Tag.Get("hcl"), ",block"); ok {
			s.blocks[name] = f.Type.Elem()
		}
		if f.Tag.Get("hcl") == ",remain" { // the block also takes the keys of another kind
			rest := t.schema(f.Type)
			s.Attributes = append(s.Attributes, rest.Attributes...)
			s.Blocks = append(s.Blocks, rest.Blocks...)
			maps.Copy(s.blocks, rest.blocks)
		}
	}
	t.schemas[language] = s
	return s
}

// InBlock is the Extra of a problem with a property in JSON: the type of the block around it, or empty at the top level.
type InBlock string

func (t *translator) body(from hcl.Body, kind InBlock, language reflect.Type) *hclsyntax.Body {
	s := t.schema(language)
	content, diags := from.Content(s.BodySchema)
	for _, d := range diags {
		d.Extra = kind
	}
	// A generator writes "hook": {} for no hooks.
	t.diags = append(t.diags, slices.DeleteFunc(diags, func(d *hcl.Diagnostic) bool { return d.Summary == "Missing block label" })...)
	t.labelsWithoutBlock(from, s)
	end := from.MissingItemRange()
	body := &hclsyntax.Body{Attributes: hclsyntax.Attributes{}, SrcRange: end, EndRange: end}
	for name, a := range content.Attributes {
		body.Attributes[name] = &hclsyntax.Attribute{Name: name, Expr: t.expression(a.Expr), SrcRange: a.Range, NameRange: a.NameRange}
	}
	for _, b := range content.Blocks {
		at := b.DefRange // the type's name is shared by all blocks of the type
		if len(b.LabelRanges) > 0 {
			at = b.LabelRanges[0]
		}
		body.Blocks = append(body.Blocks, &hclsyntax.Block{
			Type: b.Type, Labels: b.Labels, Body: t.body(b.Body, InBlock(b.Type), s.blocks[b.Type]),
			TypeRange: at, LabelRanges: b.LabelRanges, OpenBraceRange: b.DefRange, CloseBraceRange: b.DefRange,
		})
	}
	return body
}

// labelsWithoutBlock reports "vip": {"10.77.0.100": null}, which the library skips without a word.
func (t *translator) labelsWithoutBlock(from hcl.Body, s schema) {
	for _, header := range s.Blocks {
		if len(header.LabelNames) == 0 {
			continue
		}
		// Read without a label, such a block has its labels as attributes.
		content, _, _ := from.PartialContent(&hcl.BodySchema{Blocks: []hcl.BlockHeaderSchema{{Type: header.Type}}})
		for _, block := range content.Blocks {
			labels, _ := block.Body.JustAttributes()
			for _, a := range labels {
				if list, diags := hcl.ExprList(a.Expr); t.text[a.Expr.Range().Start.Byte] == 'n' || !diags.HasErrors() && len(list) == 0 {
					t.diags = append(t.diags, problem("Missing block", fmt.Sprintf("Write {} for a %s block without keys, or remove the name.", header.Type), a.NameRange)...)
				}
			}
		}
	}
}

func (t *translator) expression(from hcl.Expression) hclsyntax.Expression {
	at := from.Range()
	switch t.text[at.Start.Byte] {
	case '[':
		tuple := &hclsyntax.TupleConsExpr{SrcRange: at, OpenRange: from.StartRange()}
		list, _ := hcl.ExprList(from)
		for _, element := range list {
			tuple.Exprs = append(tuple.Exprs, t.expression(element))
		}
		return tuple
	case '{':
		object := &hclsyntax.ObjectConsExpr{SrcRange: at, OpenRange: from.StartRange()}
		pairs, _ := hcl.ExprMap(from)
		for _, p := range pairs {
			object.Items = append(object.Items, hclsyntax.ObjectConsItem{KeyExpr: t.expression(p.Key), ValueExpr: t.expression(p.Value)})
		}
		return object
	}
	value, _ := from.Value(nil) // without a scope, a string is returned as it is
	if value.Type() == cty.String && (strings.Contains(value.AsString(), "${") || strings.Contains(value.AsString(), "%{")) {
		return t.template(value.AsString(), at)
	}
	return &hclsyntax.LiteralValueExpr{Val: value, SrcRange: at}
}

// template parses a string that has expressions in it.
func (t *translator) template(text string, at hcl.Range) hclsyntax.Expression {
	unknown := &hclsyntax.LiteralValueExpr{Val: cty.DynamicVal, SrcRange: at}
	if t.reader.exceeded {
		return unknown
	}
	s := scanner{text: []byte(text), tokens: t.reader.tokens}
	s.template()
	if s.problem != "" {
		t.diags = append(t.diags, t.reader.exceed(s.problem, at)...)
		return unknown
	}
	t.reader.tokens = s.tokens
	start := hcl.Pos{Line: at.Start.Line, Column: at.Start.Column + 1, Byte: at.Start.Byte + 1} // after the quote
	expr, diags := hclsyntax.ParseTemplate(s.text[:s.at], at.Filename, start)
	t.diags = append(t.diags, diags...)
	if diags.HasErrors() {
		return unknown
	}
	return expr
}
