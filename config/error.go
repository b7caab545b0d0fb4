package config

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/consul-vip/consul-vip/internal/lib/printable"
)

const (
	wrapWidth = 80 // of the explanations, in characters

	// maxRendered limits the problems in an error text. A file that is not a
	// configuration has one problem per character.
	maxRendered = 50
	// maxQuoted limits the bytes of the lines and of the explanation of one problem.
	maxQuoted = 2000
	// maxScanned limits the bytes that are read to find the lines of all problems. The HCL library reads
	// a file from its start for each, at 4 MB a second. Later problems show only their position.
	maxScanned = 1 << 20
)

// Error lists all problems of a configuration. It wraps the errors of the files that
// could not be read.
type Error struct {
	// Diagnostics are the problems, in the order of the files and their lines. A
	// diagnostic without a Subject is about a whole file or directory. The Subject of one
	// about an environment variable has the variable's name as its file, and line 0.
	Diagnostics hcl.Diagnostics

	files  map[string]*hcl.File // for the lines to quote
	unread []Warning            // of files and variables that were not read, which may explain a problem
}

// Error renders the problems for an operator's terminal, in several lines. The first
// line counts them. Values that look like secrets are masked.
func (e *Error) Error() string {
	var text strings.Builder
	fmt.Fprintf(&text, "the configuration has %s\n\n", count(len(e.Diagnostics), "problem"))
	scanned := 0
	for _, diag := range e.Diagnostics[:min(maxRendered, len(e.Diagnostics))] {
		e.render(&text, *diag, scanned < maxScanned)
		if diag.Subject != nil {
			scanned += diag.Subject.Start.Byte
		}
	}
	if rest := len(e.Diagnostics) - maxRendered; rest > 0 {
		fmt.Fprintln(&text, printable.More(rest))
	}
	for _, w := range e.unread[:min(maxRendered, len(e.unread))] {
		fmt.Fprintln(&text, w)
	}
	return strings.TrimRight(text.String(), "\n")
}

// Unwrap returns the errors of the file system.
func (e *Error) Unwrap() []error {
	var errs []error
	for _, diag := range e.Diagnostics {
		if err, ok := diag.Extra.(error); ok {
			errs = append(errs, err)
		}
	}
	return errs
}

// render writes one problem, with its lines if quote is set and they can be quoted.
func (e *Error) render(text *strings.Builder, diag hcl.Diagnostic, quote bool) {
	var files map[string]*hcl.File
	if diag.Subject != nil {
		fmt.Fprintf(text, "%s: ", position(*diag.Subject))
		if file := e.excerpt(diag); file != nil && quote {
			files = map[string]*hcl.File{diag.Subject.Filename: file}
		} else {
			diag.Subject = nil
		}
	}
	diag.Expression = nil // the values of its variables may be long, or secret
	if len(diag.Detail) > maxQuoted {
		diag.Detail = strings.ToValidUTF8(diag.Detail[:maxQuoted/2]+" ... "+diag.Detail[len(diag.Detail)-maxQuoted/2:], "")
	}
	// A strings.Builder never fails.
	_ = hcl.NewDiagnosticTextWriter(text, files, wrapWidth, false).WriteDiagnostic(&diag)
}

// excerpt returns the file of a problem up to its last line, with the secrets in its lines masked.
// It returns nil if there are no such lines, as for a variable, or if they are too long.
func (e *Error) excerpt(diag hcl.Diagnostic) *hcl.File {
	at := *diag.Subject
	file := e.files[diag.Subject.Filename]
	if diag.Context != nil {
		at = hcl.RangeOver(at, *diag.Context)
	}
	if file == nil || isVariable(at) {
		return nil
	}
	src := file.Bytes
	start := bytes.LastIndexByte(src[:min(at.Start.Byte, len(src))], '\n') + 1
	end := len(src)
	from := min(max(start, at.End.Byte), end)
	if n := bytes.IndexByte(src[from:], '\n'); n >= 0 {
		end = from + n + 1
	}
	if end-start > maxQuoted {
		return nil
	}
	excerpt := *file
	excerpt.Bytes = bytes.Clone(src[:end])
	mask(excerpt.Bytes[start:])
	return &excerpt
}

// position returns the start of r as file:line:column, which editors and terminals can
// open, or the name of a variable.
func position(r hcl.Range) string {
	if isVariable(r) {
		return r.Filename
	}
	return fmt.Sprintf("%s:%d:%d", r.Filename, r.Start.Line, r.Start.Column)
}

func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
