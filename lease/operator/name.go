package operator

import (
	"strings"

	"github.com/agext/levenshtein"

	"github.com/consul-vip/consul-vip/lease/state"
)

// typos is the greatest edit distance between a misspelt name and the one that was meant.
const typos = 2

// Addresses returns the addresses of a group, or else the name itself. The error says that s knows neither such a
// group nor such an address. It may wrap ErrUnknownName.
func Addresses(s *state.State, name string) ([]string, error) {
	if _, exists := s.Locks[name]; exists { // also one that a service has given back
		return []string{name}, nil
	}
	t, err := resolve(s, name)
	return t.named(), err
}

// DidYouMean returns "; did you mean NODE?" if one of nodes is near to a name that is none of them, and nearer than
// all others. Letter case and a domain make no difference. Otherwise it returns an empty string.
func DidYouMean(name string, nodes []string) string {
	host := func(node string) string {
		host, _, _ := strings.Cut(strings.ToLower(node), ".")
		return host
	}
	nearest, least := "", typos+1
	for _, node := range nodes {
		switch distance := levenshtein.Distance(host(name), host(node), nil); {
		case node == name:
			return ""
		case node == "" || node == nearest:
		case distance < least:
			nearest, least = node, distance
		case distance == least:
			nearest = ""
		}
	}
	if nearest == "" {
		return ""
	}
	return "; did you mean " + nearest + "?"
}
