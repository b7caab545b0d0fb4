package config

import (
	"bytes"
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"
)

// withHint returns a problem that the HCL library has found in src, with the likely correction.
func withHint(diag *hcl.Diagnostic, src []byte) *hcl.Diagnostic {
	start, end := diag.Subject.Start.Byte, diag.Subject.End.Byte
	if start > end || end > len(src) {
		return diag
	}
	hinted := *diag
	switch diag.Summary {
	case "Invalid number literal", "Missing item separator", "Missing newline after argument", "Missing function name",
		"Missing open parenthesis", "Invalid expression", "Invalid single-argument block definition", "Invalid block definition":
		hinted.Detail += quotesHint(src, start)
	case "Variables not allowed":
		// In JSON, only a string can have a variable.
		if bytes.HasSuffix(src[:start], []byte("${")) || bytes.HasPrefix(bytes.TrimSpace(src), []byte("{")) {
			hinted.Detail += fmt.Sprintf(" Write $${%s} to pass the text ${%[1]s} on to a shell, or ${env(%[1]q)} to insert the agent's environment variable.",
				cmp.Or(hcl.ExprAsKeyword(diag.Expression), "NAME"))
		} else {
			hinted.Detail += " A string needs quotes."
		}
	case "Argument or block definition required":
		if string(src[start:end]) == "{" {
			hinted.Detail += " If this is JSON, nothing may precede it, not even a comment."
		}
		hinted.Detail += quotesHint(src, start)
	case "Invalid template control keyword":
		hinted.Detail += " Write %%{ for the text %{."
	case "Unsupported argument", "Unsupported block type", "Extraneous JSON object property":
		if word := src[start:end]; !bytes.Equal(word, bytes.ToLower(word)) {
			hinted.Detail += " Keys and blocks are written in lower case."
		}
	}
	return &hinted
}

// token matches a quoted string, or a bare word with the characters of addresses, ranges and durations.
var token = regexp.MustCompile(`"[^"]*"|[\w.:/-]+`)

// quotesHint is a sentence about the first address or duration without quotes in the line around an offset,
// or "" if there is none. HCL reads one as a number or a function call, and its error does not say so.
func quotesHint(src []byte, offset int) string {
	from := max(offset-maxQuoted, 0)
	from += bytes.LastIndexByte(src[from:offset], '\n') + 1
	line, _, _ := bytes.Cut(src[from:min(offset+maxQuoted, len(src))], []byte("\n"))
	line, _, _ = bytes.Cut(line, []byte("#"))
	for _, word := range token.FindAllString(string(line), -1) {
		first := word[:strings.IndexAny(word+"/", "/-")]
		_, notAddr := netip.ParseAddr(first)
		_, notEndpoint := netip.ParseAddrPort(first)
		_, notDuration := time.ParseDuration(word)
		if notAddr == nil || notEndpoint == nil || notDuration == nil && word != "0" {
			return fmt.Sprintf(" %s is a string, so put it in quotes: %[1]q.", word)
		}
	}
	return ""
}
