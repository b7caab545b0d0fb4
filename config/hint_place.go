package config

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/consul-vip/consul-vip/config/internal/bounded"
)

// placeOf returns the kind of the innermost block around an unknown key or block, or "" at the top level.
func placeOf(diag *hcl.Diagnostic, bodies ...hcl.Body) string {
	if kind, ok := diag.Extra.(bounded.InBlock); ok {
		return string(kind)
	}
	for _, body := range bodies {
		for _, b := range body.(*hclsyntax.Body).Blocks {
			if b.Body != nil && b.TypeRange != *diag.Subject && b.Body.SrcRange.Overlaps(*diag.Subject) {
				return cmp.Or(placeOf(diag, b.Body), b.Type)
			}
		}
	}
	return ""
}

// vocabulary has the names that each kind of block allows. The top level is "".
type vocabulary struct{ keys, blocks map[string][]string }

func newVocabulary() vocabulary {
	v := vocabulary{map[string][]string{}, map[string][]string{}}
	v.add("", reflect.TypeFor[rawConfig]())
	return v
}

// add adds a type of the language, and those of its blocks.
func (v vocabulary) add(place string, language reflect.Type) {
	for f := range language.Fields() {
		switch name, kind, _ := strings.Cut(f.Tag.Get("hcl"), ","); {
		case kind == "remain":
			v.add(place, f.Type)
		case kind == "block":
			v.blocks[place] = append(v.blocks[place], name)
			if v.keys[name] == nil {
				v.add(name, f.Type.Elem())
			}
		case kind == "" && name != "":
			v.keys[place] = append(v.keys[place], name)
		}
	}
}

// withPlace extends the explanation of a name that is not allowed here. It says where the name belongs, or else what is allowed.
func withPlace(diag *hcl.Diagnostic, name, here string) string {
	v := newVocabulary()
	asKey := homes(v.keys, name)
	asBlock := homes(v.blocks, name)
	home := cmp.Or(asKey, asBlock)
	if diag.Summary == "Unsupported block type" {
		home = cmp.Or(asBlock, asKey)
	}
	problem, _, _ := strings.Cut(diag.Detail, " Did you mean")
	switch {
	case name == "address" && here == "vip":
		return problem + ` Write the address before the brace: vip "10.77.0.100" {}`
	case here == "check" && slices.Contains([]string{"type", "protocol", "port", "path", "args"}, name): // as in Nomad's checks
		return problem + ` One key says what to check, such as:

http = "http://127.0.0.1:PORT/PATH"
tcp = "127.0.0.1:PORT"
command = ["PROGRAM", "ARGUMENT"]`
	case (here == "" || here == "group") && (name == "vips" || name == "address" || name == "addresses"):
		return fmt.Sprintf(`%s It belongs %s. For each floating address, write a block: vip "10.77.0.100" {}`, problem, home)
	case slices.Contains(v.blocks[here], name) && asKey != "":
		return fmt.Sprintf("%s As a key, it belongs %s.", diag.Detail, asKey)
	case slices.Contains(v.keys[here], name), slices.Contains(v.blocks[here], name): // the library explains the wrong form
		return diag.Detail
	case name == "check":
		return problem + ` It belongs at the top level. An address names its checks with require = ["NAME"].`
	case home != "":
		return fmt.Sprintf("%s It belongs %s.", problem, home)
	}
	detail := fmt.Sprintf("%s The keys here are: %s.", diag.Detail, strings.Join(v.keys[here], ", "))
	if blocks := v.blocks[here]; blocks != nil {
		detail += fmt.Sprintf(" The blocks are: %s.", strings.Join(blocks, ", "))
	}
	return detail
}

// homes returns the places that allow a name, such as "in the block pool or vip", or "".
func homes(allowed map[string][]string, name string) string {
	var places []string
	if slices.Contains(allowed[""], name) {
		places = append(places, "at the top level")
	}
	kinds := slices.DeleteFunc(slices.Sorted(maps.Keys(allowed)), func(kind string) bool { return kind == "" || !slices.Contains(allowed[kind], name) })
	if len(kinds) > 0 {
		places = append(places, "in the block "+strings.Join(kinds, " or "))
	}
	return strings.Join(places, " or ")
}
