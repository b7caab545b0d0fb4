package config

import (
	"bytes"
	"cmp"
	"fmt"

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
	case "Invalid template control keyword":
		hinted.Detail += " Write %%{ for the text %{."
	case "Unsupported argument", "Unsupported block type", "Extraneous JSON object property":
		if word := src[start:end]; !bytes.Equal(word, bytes.ToLower(word)) {
			hinted.Detail += " Keys and blocks are written in lower case."
		}
	}
	return &hinted
}
