// Package bounded parses and evaluates HCL within limits on time and memory.
//
// The HCL library has none: its parser recurses without bound, it keeps 100 bytes for each
// token of a file, and a few nested for expressions run for hours. So a [Reader] measures
// each file before the library sees it, passes it on in pieces, and counts the steps of
// evaluation. JSON is translated to the native syntax, so that the same limits apply.
package bounded

import (
	"bytes"
	"fmt"
	"reflect"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/consul-vip/consul-vip/internal/lib/setting"
)

// The limits, to which docs/reference/configuration.md#limits refers.
const (
	// maxTokens applies to all files together. 50,000 addresses with every key have 5 million.
	maxTokens = 6_000_000
	// jsonWeight is what a token of JSON counts, because JSON is not parsed in pieces.
	jsonWeight = 6
	// maxBlockTokens applies to one block or key at the top level, which is parsed in one piece.
	maxBlockTokens = 500_000
	// maxString limits the bytes of a string. Linux allows a program's argument half as many.
	maxString = 256 << 10
	// maxDepth limits open brackets plus chained operators. A level takes 10 KB of stack.
	maxDepth = 1000
	// maxDigits limits a number's length and exponent. Printing one takes quadratic time.
	maxDigits = 400
	// maxSteps is how much work all expressions may do beyond reading their own text. A step
	// takes about a microsecond.
	maxSteps = 200_000

	// pieceTokens is where a piece ends, at the next line of the top level.
	pieceTokens = 20_000
)

var (
	tooManyTokens = fmt.Sprintf("The configuration exceeds the limit of %d tokens (names, values and punctuation), or %d in JSON.", maxTokens, maxTokens/jsonWeight)
	blockTooLarge = fmt.Sprintf("This block exceeds the limit of %d tokens (names, values and punctuation). Is a closing bracket missing?", maxBlockTokens)
	stringTooLong = fmt.Sprintf("This string exceeds the limit of %d KiB.", maxString>>10)
	tooDeep       = fmt.Sprintf("Brackets and operators exceed the nesting limit of %d levels.", maxDepth)
	numberTooLong = fmt.Sprintf("A number exceeds the limit of %d digits before or after the decimal point.", maxDigits)
	tooMuchWork   = fmt.Sprintf("The expressions exceed the evaluation limit of %d steps. Write the values out.", maxSteps)
)

// Reader reads the files of one configuration. It is not safe for concurrent use.
type Reader struct {
	language reflect.Type
	meter    meter
	sources  []source
	tokens   int
	exceeded bool
}

// source is a file that is within the limits.
type source struct {
	name string
	text []byte
	json bool
	ends []int // of the pieces, in the native syntax
}

// NewReader returns a Reader for a language, which is a struct with the tags of package gohcl.
// It evaluates expressions in scope.
func NewReader(language reflect.Type, scope *hcl.EvalContext) *Reader {
	return &Reader{language: language, meter: meter{scope: scope}}
}

// Exceeded reports whether a limit was exceeded. The Reader then reads nothing more.
func (r *Reader) Exceeded() bool { return r.exceeded }

// Add measures a file, and keeps it for Parse unless it returns a problem. The text is JSON if it
// begins with a bracket, as the native syntax never does. Add may change text.
func (r *Reader) Add(name string, text []byte) hcl.Diagnostics {
	if r.exceeded {
		return nil
	}
	src := source{name: name, text: text}
	s := scanner{text: text, tokens: r.tokens}
	if first := bytes.TrimLeftFunc(text, setting.Invisible); len(first) > 0 && (first[0] == '{' || first[0] == '[') {
		src.json = true
		s.json()
	} else {
		src.ends = s.file(pieceTokens)
	}
	if s.problem != "" {
		at := rangeAt(name, text, s.problemAt)
		if s.problem == notUTF8 {
			return problem("Invalid character encoding", notUTF8, at)
		}
		return r.exceed(s.problem, at)
	}
	r.tokens = s.tokens
	r.sources = append(r.sources, src)
	return nil
}

// Parse parses the files, and evaluates their attributes. It returns the bodies in order, and
// the files by name.
func (r *Reader) Parse() (bodies []hcl.Body, files map[string]*hcl.File, diags hcl.Diagnostics) {
	files = map[string]*hcl.File{}
	for _, src := range r.sources {
		if r.exceeded {
			break
		}
		parse := r.parseNative
		if src.json {
			parse = r.parseJSON
		}
		file, pieces, problems := parse(src)
		problems = append(problems, loneCarriageReturns(src)...)
		file.Bytes = src.text
		files[src.name] = file
		bodies = append(bodies, pieces...)
		diags = append(diags, problems...)
	}
	return bodies, files, diags
}

// loneCarriageReturns warns of a file whose lines end with CR. Such a file is valid if it begins
// with a comment, which then never ends.
func loneCarriageReturns(src source) hcl.Diagnostics {
	if src.json || bytes.Contains(src.text, []byte("\n")) || !bytes.Contains(bytes.TrimSpace(src.text), []byte("\r")) {
		return nil
	}
	diags := problem("Unsupported line ends", "The lines end with CR alone, so the file is read as one line. Save it with LF or CRLF.", rangeAt(src.name, src.text, 0))
	diags[0].Severity = hcl.DiagWarning
	return diags
}

// parseNative stops after a piece with errors: the rest may be megabytes of a log.
func (r *Reader) parseNative(src source) (first *hcl.File, bodies []hcl.Body, diags hcl.Diagnostics) {
	start := hcl.InitialPos
	for _, end := range src.ends {
		piece := src.text[start.Byte:end]
		file, problems := hclsyntax.ParseConfig(piece, src.name, start)
		if first == nil {
			first = file
		}
		bodies = append(bodies, file.Body)
		diags = append(problems, r.evaluate(file.Body.(*hclsyntax.Body))...)
		if diags.HasErrors() {
			break
		}
		start.Byte = end
		start.Line = start.Line + bytes.Count(piece, []byte("\n"))
	}
	return first, bodies, diags
}

// evaluate makes each attribute of body return a value, or errors, that it has computed once.
// It reports only an exceeded limit.
func (r *Reader) evaluate(body *hclsyntax.Body) hcl.Diagnostics {
	for _, a := range body.Attributes {
		a.Expr = r.meter.evaluate(a.Expr)
		if r.meter.exceeded != "" {
			return r.exceed(r.meter.exceeded, a.NameRange)
		}
	}
	for _, block := range body.Blocks {
		if block.Body == nil { // after a syntax error
			continue
		}
		if diags := r.evaluate(block.Body); diags != nil {
			return diags
		}
	}
	return nil
}

func (r *Reader) exceed(detail string, at hcl.Range) hcl.Diagnostics {
	r.exceeded = true
	return problem("Limit exceeded", detail, at)
}

func problem(summary, detail string, at hcl.Range) hcl.Diagnostics {
	return hcl.Diagnostics{{Severity: hcl.DiagError, Summary: summary, Detail: detail, Subject: &at}}
}

// rangeAt returns the position of text[offset]. Its column counts bytes.
func rangeAt(name string, text []byte, offset int) hcl.Range {
	before := text[:offset]
	pos := hcl.Pos{Byte: offset, Line: 1 + bytes.Count(before, []byte("\n")), Column: offset - bytes.LastIndexByte(before, '\n')}
	return hcl.Range{Filename: name, Start: pos, End: pos}
}
