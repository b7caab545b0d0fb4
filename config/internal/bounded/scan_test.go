package bounded

import (
	"bytes"
	"testing"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/stretchr/testify/require"
)

// FuzzScanner compares the scanner with the library: in a valid file, a piece may end exactly
// where a line of the top level ends.
func FuzzScanner(f *testing.F) {
	for _, src := range []string{
		"a = 1\nb \"c\" {\n  d = [\n1,\n]\n}\ne = (\n2)\n",
		"a = \"\\\"(${\"{\"}$${%%{$$${\\\\\"\nb = 1e5 # \" (\n/* \n{ */ // [\r\nc = 1\n",
		"a = <<E\n\" (\n${<<-F\n  }\n  F\n}E\n%{if true}\n%{~endif~}$\n $${\n E \r\nb = 1 < 2\n",
		"a = <<E\n$\nE\nb = <<E\n%\r\nE\nc = {for k in [] :\nk => k}\n",
	} {
		f.Add([]byte(src))
	}
	f.Fuzz(func(t *testing.T, src []byte) {
		s := scanner{text: bytes.Clone(src)}
		ends := s.file(0)
		if s.problem != "" || !utf8.Valid(src) || bytes.Contains(src, []byte("\ufeff")) {
			return
		}
		if _, diags := hclsyntax.ParseConfig(src, "", hcl.InitialPos); diags.HasErrors() {
			return
		}
		tokens, _ := hclsyntax.LexConfig(src, "", hcl.InitialPos)
		var want []int
		depth := 0
		for _, token := range tokens {
			switch token.Type {
			case hclsyntax.TokenOBrace, hclsyntax.TokenOBrack, hclsyntax.TokenOParen, hclsyntax.TokenOQuote, hclsyntax.TokenOHeredoc:
				depth++
			case hclsyntax.TokenCBrace, hclsyntax.TokenCBrack, hclsyntax.TokenCParen, hclsyntax.TokenCQuote, hclsyntax.TokenCHeredoc:
				depth--
			default:
				if depth == 0 && bytes.HasSuffix(token.Bytes, []byte("\n")) {
					want = append(want, token.Range.End.Byte)
				}
			}
		}
		require.Equal(t, append(want, len(src)), ends)
	})
}
