package operator

import (
	"strings"

	"github.com/agext/levenshtein"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// typos is the greatest edit distance between a misspelt name and the one that was meant.
const typos = 2

// Addresses returns the addresses of a group, or else the name itself. The error says that s knows neither such a
// group nor such an address. It may wrap ErrUnknownName.
func Addresses(s *kv.State, name string) ([]string, error) {
	if _, exists := s.Locks[name]; exists { // also one that a service has given back
		return []string{name}, nil
	}
	t, err := resolve(s, name)
	return t.named(), err
}

// host returns a node's name in lower case, without its domain. A domain does not end with a number, as an address does.
func host(node string) string {
	node = strings.ToLower(strings.TrimSuffix(node, "."))
	last := node[strings.LastIndexByte(node, '.')+1:]
	if strings.Trim(last, "0123456789") != "" {
		node, _, _ = strings.Cut(node, ".")
	}
	return node
}

// DidYouMean returns "; did you mean NODE?" if one of nodes is near to a name that is none of them, and nearer than
// all others. Letter case and a domain make no difference. Otherwise it returns an empty string.
func DidYouMean(name string, nodes []string) string {
	nearest := ""
	least := typos + 1
	for _, node := range nodes {
		switch distance := levenshtein.Distance(host(name), host(node), nil); {
		case node == name:
			return ""
		case node == "" || node == nearest:
		case distance < least:
			nearest = node
			least = distance
		case distance == least:
			nearest = ""
		}
	}
	if nearest == "" {
		return ""
	}
	return "; did you mean " + nearest + "?"
}
