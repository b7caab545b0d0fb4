package keepalived

import (
	"fmt"
	"strings"
	"unicode"

	"github.com/consul-vip/consul-vip/config"
)

// interfaceName checks that Linux accepts a name (IFNAMSIZ), and that it is no placeholder.
func interfaceName(name string) (string, error) {
	odd := strings.ContainsFunc(name, func(r rune) bool {
		return strings.ContainsRune(`/:$<>"'`, r) || unicode.IsSpace(r) || !unicode.IsPrint(r)
	})
	if name == "" || len(name) > 15 || name == "." || name == ".." || odd || alteredByHCL(name) {
		return "", fmt.Errorf("%q is not the name of an interface", name)
	}
	return name, nil
}

// names counts the uses of each name for one kind of block.
type names map[string]int

// maxName is the length to which a name is cut, before the suffix that makes it unique.
const maxName = 56

// unique returns an unused name of letters, digits, dots, dashes and underscores.
func (n names) unique(name string) string {
	name = strings.Map(func(r rune) rune {
		if r < unicode.MaxASCII && (unicode.IsLetter(r) || unicode.IsDigit(r)) || strings.ContainsRune("._-", r) {
			return r
		}
		return '-'
	}, name)
	name = name[:min(len(name), maxName)]
	if !config.IsGroupName(name) { // the strictest rule for names
		name = "vrrp-" + name
	}
	unique := name
	for n[unique] > 0 {
		n[name]++
		unique = fmt.Sprintf("%s-%d", name, n[name])
	}
	n[unique]++
	return unique
}
