package config

import (
	"bytes"
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"
)

// withHint returns a problem that the HCL library has found in src, with the likely correction.
func withHint(diag *hcl.Diagnostic, src []byte, bodies []hcl.Body) *hcl.Diagnostic {
	start := diag.Subject.Start.Byte
	end := diag.Subject.End.Byte
	if start > end || end > len(src) {
		return diag
	}
	hinted := *diag
	if hint := foreignHint(diag.Summary, src, start); hint != "" {
		hinted.Detail = hint
		return &hinted
	}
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
		name := strings.Trim(string(src[start:end]), `"`)
		hinted.Detail = withPlace(diag, strings.ToLower(name), placeOf(diag, bodies...))
		if name != strings.ToLower(name) {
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
	for _, word := range token.FindAllString(lineAround(src, offset), -1) {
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

// lineAround returns the line with an offset, without its comment and its outer blanks.
func lineAround(src []byte, offset int) string {
	from := max(offset-maxQuoted, 0)
	from += bytes.LastIndexByte(src[from:offset], '\n') + 1
	line, _, _ := bytes.Cut(src[from:min(offset+maxQuoted, len(src))], []byte("\n"))
	line, _, _ = bytes.Cut(line, []byte("#"))
	return string(bytes.TrimSpace(line))
}

// These patterns match a line in another language.
var (
	yamlLine       = regexp.MustCompile(`^(?:---$|- \S|[\w-]+:(?:\s|$))`)
	tomlLine       = regexp.MustCompile(`^\[\[?[A-Za-z][\w."':/ -]*\]\]?$`)
	keepalivedLine = regexp.MustCompile(`^(?:!|\$\w+=|@\^?\w|(?:global_defs|vrrp_\w+|virtual_(?:ipaddress|router_id|server)|track_script)\b[^=]*$)`)
	// bareLine matches a key and its value with only a blank between them.
	bareLine = regexp.MustCompile(`^\w+\s+[^={}]+$`)
)

// foreignHint replaces the explanation of a line in another language. It returns "" for any other problem.
func foreignHint(summary string, src []byte, offset int) string {
	const (
		butHCL = ", but the agent reads HCL, such as:\n\n" + `vip "10.77.0.100" { priority = 10 }`
		theirs = "This looks like keepalived's syntax. HCL has key = value, with a string in quotes. To convert a whole file, run: consul-vip import FILE"
	)
	line := lineAround(src, offset)
	unparsed := summary == "Argument or block definition required" || summary == "Invalid block definition"
	switch {
	case unparsed && yamlLine.MatchString(line):
		return "This looks like YAML" + butHCL
	case (unparsed || strings.Contains(summary, "JSON")) && tomlLine.MatchString(line):
		return "This looks like TOML" + butHCL
	case (unparsed || summary == "Unsupported block type") && keepalivedLine.MatchString(line):
		return theirs
	case unparsed && bareLine.MatchString(line) && !slices.Contains(newVocabulary().blocks[""], strings.Fields(line)[0]):
		return theirs
	}
	return ""
}
